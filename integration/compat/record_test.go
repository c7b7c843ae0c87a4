package compat

import (
	"bytes"
	"encoding/json"
	"flag"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
	"kvnet/model"
)

var recordDir = flag.String("record", "", "working directory of the script record")

// TestRecord is the part of the script record that runs in a network namespace.
func TestRecord(t *testing.T) {
	if *recordDir == "" {
		testenv.SkipUntilRelease(t, "integration/compat/record")
	}
	in := func(name string) string { return filepath.Join(*recordDir, name) }
	r := release(in("samples"))
	run(t, in("seed"), t.TempDir(), string(r))
	s := restore(t, in("kvnet"), r)
	start(t, s)
	time.Sleep(3 * time.Second) // for the leader's first decisions and the periodic metrics

	exchanges, err := json.MarshalIndent(recordREST(t, r, s), "", " ")
	check(t, err)
	check(t, os.WriteFile(r.file("rest.json"), append(exchanges, '\n'), 0o644))

	all := sourceSurface(t, in("source"))
	maps.Copy(all, commands(t, s.Binary))
	maps.Copy(all, routes(t, s))
	maps.Copy(all, scrapedMetrics(t, s))
	check(t, os.WriteFile(r.file("surface.txt"), []byte(strings.Join(slices.Sorted(maps.Keys(all)), "\n")+"\n"), 0o644))
}

func recordREST(t *testing.T, r release, s *server.Server) (exchanges []exchange) {
	read := func(path string) []byte {
		var body any
		check(t, s.Read(bounded(t), path, &body))
		dropLiveState(body)
		encoded, err := json.Marshal(body)
		check(t, err)
		return encoded
	}
	for _, path := range objectPaths(t, r) {
		exchanges = append(exchanges, exchange{Path: path, Body: read(path)})
	}
	for i, e := range exchanges {
		status, _, err := s.Do(bounded(t), http.MethodPut, e.Path, e.Body)
		check(t, err)
		exchanges[i].Writable = status == http.StatusOK
	}
	for i, e := range exchanges {
		if after := read(e.Path); !bytes.Equal(after, e.Body) {
			exchanges[i].AfterWrites = after
		}
	}
	return exchanges
}

// objectPaths returns the paths of the stored objects and of their lists.
func objectPaths(t *testing.T, r release) (paths []string) {
	for _, list := range []string{"fip", "instance", "lb", "network", "vr"} {
		paths = append(paths, server.NetworkingPath+"/api/mm5/v1/"+list)
	}
	for name := range decode[map[string]json.RawMessage](t, readFile(t, r.file("stored.json"))) {
		switch kind, key, _ := strings.Cut(name, "/"); {
		case kind == "api-config":
			paths = append(paths, "/onos/kubevirtnode/api-config")
		case kind == "node":
			paths = append(paths, server.NodePath, server.NodePath+"/"+key)
		case slices.Contains(model.WantedKinds, model.Kind(kind)):
			paths = append(paths, server.NetworkingPath+"/"+kind, server.ObjectPath(kind, key))
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// dropLiveState removes the fields that depend on how long the leader has been without
// switches. stored.json covers their values, and the surface their names.
func dropLiveState(v any) {
	switch v := v.(type) {
	case map[string]any:
		delete(v, "state")
		delete(v, "reason")
		for _, field := range v {
			dropLiveState(field)
		}
	case []any:
		for _, item := range v {
			dropLiveState(item)
		}
	}
}
