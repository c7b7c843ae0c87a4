package crd

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"gopkg.in/yaml.v3"
)

func TestTheTeamDefinitionsAreCurrentDescribedAndBounded(t *testing.T) {
	files, err := BuildTeams()
	if err != nil || len(files) != 7 {
		t.Fatalf("%d files, %v", len(files), err)
	}
	type schema struct {
		Type, Format, Description string
		Enum                      []string
		MaxItems                  int `yaml:"maxItems"`
		MaxLength                 int `yaml:"maxLength"`
		Items                     *schema
		Properties                map[string]schema
	}
	var check func(path string, s schema)
	check = func(path string, s schema) {
		if s.Type == "array" && s.MaxItems == 0 || s.Type == "string" && s.MaxLength == 0 && s.Enum == nil && s.Format != "date-time" {
			t.Errorf("%s has no maximum length", path)
		}
		if s.Items != nil {
			check(path+"[]", *s.Items)
		}
		for name, field := range s.Properties {
			if field.Description == "" {
				t.Errorf("%s.%s has no description", path, name)
			}
			check(path+"."+name, field)
		}
	}
	for name, want := range files {
		if got, err := os.ReadFile(filepath.Join("../../../deploy/crds", name)); err != nil || !bytes.Equal(got, want) {
			t.Errorf("deploy/crds/%s is not current: run make generate (%v)", name, err)
		}
		var crd struct {
			Spec struct {
				Versions []struct {
					Schema struct {
						Root schema `yaml:"openAPIV3Schema"`
					}
				}
			}
		}
		if err := yaml.Unmarshal(want, &crd); err != nil {
			t.Fatal(err)
		}
		root := crd.Spec.Versions[0].Schema.Root
		if len(root.Properties["status"].Properties) == 0 {
			t.Errorf("%s has no status", name)
		}
		check(name, root)
	}
}
