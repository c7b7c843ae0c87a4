package openapi

import (
	"encoding/json"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"

	"kvnet/internal/doctest"
)

//go:generate go test -run TestManualListsAllRoutes -update

func TestManualListsAllRoutes(t *testing.T) {
	type methods struct{ onos, added []string }
	routes := map[string]methods{}
	for _, d := range Descriptions() {
		var document struct {
			BasePath string
			Paths    map[string]map[string]json.RawMessage
		}
		if err := json.Unmarshal(d.JSON, &document); err != nil {
			t.Fatalf("%s: %v", d.Key, err)
		}
		for relative, operations := range document.Paths {
			route := path.Join(document.BasePath, relative)
			m, names := routes[route], slices.Sorted(maps.Keys(operations))
			if strings.HasPrefix(d.Key, "onos/") {
				m.onos = names
			} else {
				m.added = names
			}
			routes[route] = m
		}
	}
	cell := func(names []string) string { return strings.ToUpper(strings.Join(names, ", ")) }
	var rows [][]string
	for _, route := range slices.Sorted(maps.Keys(routes)) {
		rows = append(rows, []string{"`" + route + "`", cell(routes[route].onos), cell(routes[route].added)})
	}
	doctest.Table(t, "../docs/rest.md", "routes", []string{"Path", "From the ONOS apps", "Added"}, rows)
}
