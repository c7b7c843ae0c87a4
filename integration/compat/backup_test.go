package compat

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"kvnet/cluster/store"
	"kvnet/integration/server"
	"kvnet/model"
	"kvnet/model/state"
)

// exchange is a successful GET that a release has served.
type exchange struct {
	Path string `json:"path"`
	// Writable says that the release accepted Body in a PUT to Path.
	Writable bool            `json:"writable,omitempty"`
	Body     json.RawMessage `json:"body"`
	// AfterWrites is the release's response after all those PUTs, if it was not Body.
	AfterWrites json.RawMessage `json:"afterWrites,omitempty"`
}

func TestReleasesKeepWorking(t *testing.T) {
	t.Parallel()
	for _, r := range releases(t) {
		t.Run(r.String(), func(t *testing.T) {
			t.Parallel()
			s := restore(t, currentBinary(t), r)
			// Before the server runs: as the leader it rewrites statuses.
			t.Run("stored objects", func(t *testing.T) { compareStored(t, r, s.DataDir()) })
			start(t, s)
			t.Run("REST", func(t *testing.T) { compareREST(t, r, s) })
			t.Run("server surface", func(t *testing.T) {
				requireSurface(t, r, routes(t, s), "route")
				// Some metrics appear only once a background task has run.
				report(t, eventually(t, func() []string { return compareSurface(t, r, scrapedMetrics(t, s).has, "scraped") }))
			})
		})
	}
}

func compareStored(t *testing.T, r release, dir string) {
	config := store.Config{Dir: dir, Listen: "127.0.0.1:0", MinFree: -1, Logger: slog.New(slog.NewTextHandler(t.Output(), nil))}
	db := state.New()
	s, err := store.Open(bounded(t), config, db)
	check(t, err)
	defer func() { check(t, s.Close()) }()
	notes, err := s.Notes(bounded(t))
	check(t, err)
	removed := removals(t, r)
	for name, want := range decode[map[string]json.RawMessage](t, readFile(t, r.file("stored.json"))) {
		kind, key, _ := strings.Cut(name, "/")
		var value any
		switch {
		case name == "ownership":
			compareOwnership(t, want, s.Ownership())
			continue
		case name == "note/"+store.FreshnessNote: // the restore has replaced it
			continue
		case name == "note/server-nodes":
			value, err = s.ServerNodes(bounded(t))
			check(t, err)
		case kind == "note":
			value = notes[key]
		default:
			value = db.Snapshot().Get(model.Kind(kind), key)
		}
		got, err := json.Marshal(value)
		check(t, err)
		report(t, slices.DeleteFunc(differences(name, decode[any](t, want), decode[any](t, got)), func(difference string) bool {
			return slices.ContainsFunc(removed, func(entry removal) bool { return entry.covers("stored " + difference) })
		}))
	}
}

// compareOwnership allows for the restore, which adds an epoch and has another original.
func compareOwnership(t *testing.T, recorded json.RawMessage, got store.Ownership) {
	want := decode[store.Ownership](t, recorded)
	lost := slices.DeleteFunc(want.Epochs, got.Has)
	if len(lost) > 0 || got.Restarted != want.Restarted || got.Original != store.OriginalUnchecked {
		t.Errorf("the ownership is %+v after a restore of %s", got, recorded)
	}
}

// compareREST reads all objects, writes back what the release returned, and reads again.
func compareREST(t *testing.T, r release, s *server.Server) {
	exchanges := decode[[]exchange](t, readFile(t, r.file("rest.json")))
	read := func(when string) {
		for _, e := range exchanges {
			var got any
			check(t, s.Read(bounded(t), e.Path, &got))
			report(t, differences(when+": GET "+e.Path+" ", decode[any](t, e.Body), got))
		}
	}
	read("after the restore")
	for i, e := range exchanges {
		if e.AfterWrites != nil {
			exchanges[i].Body = e.AfterWrites // e keeps the body to write
		}
		if !e.Writable {
			continue
		}
		if err := s.Write(bounded(t), http.MethodPut, e.Path, e.Body); err != nil {
			t.Error(err)
		}
	}
	read("after writing back")
}

// differences lists what the JSON value got has lost or changed. New fields are allowed.
func differences(path string, want, got any) (out []string) {
	switch want := want.(type) {
	case map[string]any:
		if got, ok := got.(map[string]any); ok {
			for _, key := range slices.Sorted(maps.Keys(want)) {
				if value, ok := got[key]; ok {
					out = append(out, differences(path+"."+key, want[key], value)...)
				} else {
					out = append(out, path+"."+key+" is gone")
				}
			}
			return out
		}
	case []any:
		if got, ok := got.([]any); ok && len(got) == len(want) {
			for i := range want {
				out = append(out, differences(fmt.Sprintf("%s[%d]", path, i), want[i], got[i])...)
			}
			return out
		}
	default:
		if want == got {
			return nil
		}
	}
	return []string{fmt.Sprintf("%s is %#v, the release had %#v", path, got, want)}
}

func TestOnlyNewFieldsAreCompatible(t *testing.T) {
	want := decode[any](t, []byte(`{"a":[{"b":1}],"c":null}`))
	for got, compatible := range map[string]bool{
		`{"a":[{"b":1,"new":2}],"c":null}`: true,
		`{"a":[{"b":1}]}`:                  false,
		`{"a":[{"b":2}],"c":null}`:         false,
		`{"a":[{"b":"1"}],"c":null}`:       false,
		`{"a":[{"b":[1]}],"c":null}`:       false,
		`{"a":[{"b":1},{"b":1}],"c":null}`: false,
		`{"a":[],"c":null}`:                false,
		`null`:                             false,
	} {
		if d := differences("", want, decode[any](t, []byte(got))); (len(d) == 0) != compatible {
			t.Errorf("%s: differences %q", got, d)
		}
	}
}

func report(t *testing.T, problems []string) {
	t.Helper()
	if len(problems) > 0 {
		t.Error("\n" + strings.Join(problems, "\n"))
	}
}
