package compat

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/go-openapi/spec"
	"sigs.k8s.io/yaml"
)

// The changelog decides, because releases.txt can name a release only after its commit.
func TestChartsHaveTheLastReleasesVersion(t *testing.T) {
	heading := regexp.MustCompile(`(?m)^## (v\d\S*)$`).FindSubmatch(readFile(t, "../../CHANGELOG.md"))
	if heading == nil {
		t.Fatal("the changelog has no release")
	}
	want := string(heading[1])
	for _, file := range []string{"../../deploy/chart/Chart.yaml", "../../deploy/cleanup/Chart.yaml"} {
		var chart struct{ Version string }
		check(t, yaml.Unmarshal(readFile(t, file), &chart))
		if "v"+chart.Version != want {
			t.Errorf("%s has version %s, but the changelog's last release is %s", file, chart.Version, want)
		}
	}
}

// chartValues returns the values of the Helm charts in the source tree at root: those of a chart's schema, or else those with a default.
func chartValues(t *testing.T, root string) surface {
	files, err := filepath.Glob(filepath.Join(root, "deploy/*/values.yaml"))
	check(t, err)
	s := surface{}
	for _, file := range files {
		dir := filepath.Dir(file)
		name := "chart deploy/" + filepath.Base(dir) + " values"
		var defaults map[string]any
		check(t, yaml.Unmarshal(readFile(t, file), &defaults))
		text, err := os.ReadFile(filepath.Join(dir, "values.schema.json"))
		if errors.Is(err, fs.ErrNotExist) {
			s.addKeys(name, defaults)
			continue
		}
		check(t, err)
		schema := decode[spec.Schema](t, text)
		s.addSchema(name, &schema, schema.Definitions)
	}
	return s
}

func (s surface) addKeys(name string, values map[string]any) {
	for key, value := range values {
		s.add(name + "." + key)
		if nested, ok := value.(map[string]any); ok && key != "nodeSelector" { // whose keys are labels
			s.addKeys(name+"."+key, nested)
		}
	}
}
