package crd

import (
	"bytes"
	_ "embed" // teams.yaml
	"fmt"

	"gopkg.in/yaml.v3"
)

//go:embed teams.yaml
var teamKinds []byte

const teamGroup = "kvnet.io"

// BuildTeams returns the definitions of the kinds of kvnet.io, by the name of their file.
func BuildTeams() (map[string][]byte, error) {
	var source struct {
		Kinds []struct {
			Names map[string]any
			Rest  map[string]any `yaml:",inline"`
		}
	}
	if err := yaml.Unmarshal(teamKinds, &source); err != nil {
		return nil, fmt.Errorf("read teams.yaml: %w", err)
	}
	files := map[string][]byte{}
	for _, kind := range source.Kinds {
		plural, spec := fmt.Sprint(kind.Names["plural"]), kind.Rest
		spec["group"], spec["names"] = teamGroup, kind.Names
		out := bytes.NewBufferString("# Made by `make generate` of openapi/internal/crd/teams.yaml.\n")
		e := yaml.NewEncoder(out)
		e.SetIndent(2)
		if err := e.Encode(map[string]any{
			"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
			"metadata": map[string]any{"name": plural + "." + teamGroup}, "spec": spec,
		}); err != nil {
			return nil, fmt.Errorf("write the definition of %s: %w", plural, err)
		}
		files[teamGroup+"_"+plural+".yaml"] = out.Bytes()
	}
	return files, nil
}
