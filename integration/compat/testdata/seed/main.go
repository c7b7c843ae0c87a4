// Command seed writes objects.json through the store of the release that it is built in,
// and saves backup.gz and stored.json. It bypasses REST, which cannot set what comes from
// Kubernetes or from switches. Kinds and fields that the release lacks are dropped; a kind
// or field that objects.json lacks is an error.
//
// Usage: seed DATA-DIR OUTPUT-DIR. The script record generates the variable prototypes.
package main

import (
	"bytes"
	"compress/gzip"
	"context"
	_ "embed"
	"encoding/json"
	"log"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/model/state"
)

//go:embed objects.json
var objectsJSON []byte

func main() {
	ctx := context.Background()
	s := must(store.Open(ctx, store.Config{Dir: os.Args[1], Listen: "127.0.0.1:0"}, state.New()))
	specs, statuses := load(model.WantedKinds), load(model.DecidedKinds)

	var writes []store.Write
	for _, o := range specs {
		writes = append(writes, store.Write{New: o})
	}
	created := must(s.Put(ctx, writes))
	term := must(s.TakeTerm(ctx, "kvnet", "seed"))
	for _, o := range statuses {
		// A status belongs to the incarnation of its object that was created at this revision.
		if life := reflect.ValueOf(o).Elem().FieldByName("Life"); life.IsValid() {
			life.SetInt(created)
		}
		d := store.Decision{New: o}
		if old, err := s.Get(ctx, o.Kind(), o.Key()); err == nil {
			d.Old = old
		}
		must(s.Decide(ctx, term, []store.Decision{d}))
	}

	stored, set := map[string]model.Object{}, map[string]bool{}
	for _, o := range slices.Concat(specs, statuses) {
		o = must(s.Get(ctx, o.Kind(), o.Key()))
		stored[string(o.Kind())+"/"+o.Key()] = o
		markFields(set, reflect.ValueOf(o))
	}
	if maps.DeleteFunc(set, func(_ string, ok bool) bool { return ok }); len(set) > 0 {
		log.Fatalf("no object in objects.json sets %s", slices.Sorted(maps.Keys(set)))
	}

	var backup bytes.Buffer
	zip := gzip.NewWriter(&backup)
	must(s.Backup(ctx, zip))
	check(zip.Close())
	check(s.Close())
	check(os.WriteFile(filepath.Join(os.Args[2], "backup.gz"), backup.Bytes(), 0o644))
	check(os.WriteFile(filepath.Join(os.Args[2], "stored.json"), append(must(json.MarshalIndent(stored, "", " ")), '\n'), 0o644))
}

// load decodes the objects of the given kinds.
func load(kinds []model.Kind) (objects []model.Object) {
	var all map[model.Kind][]json.RawMessage
	check(json.Unmarshal(objectsJSON, &all))
	for _, kind := range kinds {
		i := slices.IndexFunc(prototypes, func(o model.Object) bool { return o.Kind() == kind })
		if i < 0 || len(all[kind]) == 0 {
			log.Fatalf("kind %s has no prototype, or no object in objects.json", kind)
		}
		for _, raw := range all[kind] {
			o := reflect.New(reflect.TypeOf(prototypes[i]).Elem()).Interface().(model.Object)
			check(json.Unmarshal(raw, o))
			objects = append(objects, o)
		}
	}
	return objects
}

// markFields notes for each stored field under v whether any object has set it.
func markFields(set map[string]bool, v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		markFields(set, v.Elem())
	case reflect.Slice, reflect.Map:
		for _, item := range v.Seq2() {
			markFields(set, item)
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() && field.Tag.Get("json") != "-" {
				name := v.Type().Name() + "." + field.Name
				set[name] = set[name] || field.Anonymous || !value.IsZero()
				markFields(set, value)
			}
		}
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}
