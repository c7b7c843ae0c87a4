package doctest

import (
	"flag"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

var update = flag.Bool("update", false, "write the generated files")

const generatedNote = "<!-- Written by `make generate`. Do not edit. -->\n\n"

// checkGenerated compares a file of the repository with what it should contain.
func checkGenerated(t *testing.T, name, want string) {
	t.Helper()
	if *update {
		if err := os.WriteFile("../../../"+name, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if read(t, name) != want {
		t.Errorf("%s is stale: run make generate", name)
	}
}

// decode reads YAML or JSON.
func decode(t *testing.T, name string, into any) {
	t.Helper()
	if err := yaml.Unmarshal([]byte(read(t, name)), into); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
}

func tableRow(cells ...string) string {
	for i, cell := range cells {
		cells[i] = strings.ReplaceAll(strings.Join(strings.Fields(cell), " "), "|", `\|`)
	}
	return "| " + strings.Join(cells, " | ") + " |\n"
}

func code(text string) string {
	if text == "" {
		return ""
	}
	return "`" + text + "`"
}

// The chart has copies, because Helm warns of a symbolic link at every command.
func TestGeneratedCRDsOfTheChart(t *testing.T) {
	var names []string
	for _, pattern := range []string{"deploy/crds/*", "deploy/chart/files/crds/*"} {
		found, err := fs.Glob(repository, pattern)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range found {
			names = append(names, path.Base(name))
		}
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if name != "kustomization.yaml" {
			checkGenerated(t, "deploy/chart/files/crds/"+name, read(t, "deploy/crds/"+name))
		}
	}
}

func TestGeneratedChartValues(t *testing.T) {
	var (
		values yaml.Node
		root   schema
	)
	decode(t, "deploy/chart/values.yaml", &values)
	decode(t, "deploy/chart/values.schema.json", &root)
	page := generatedNote + "# Chart values\n\nThese are the values of the [Helm chart](../tasks/kubernetes.md). The two `settings` take [flags](flags.md).\n\n" +
		"| Value | Type | Default | Meaning |\n|---|---|---|---|\n"
	checkGenerated(t, "docs/reference/chart-values.md", page+root.Definitions.valueRows(t, "", root, values.Content[0]))
}

// valueRows describes the keys of a mapping of values.yaml by their comments.
func (d definitions) valueRows(t *testing.T, prefix string, parent schema, values *yaml.Node) (rows string) {
	for pair := range slices.Chunk(values.Content, 2) {
		key, value := pair[0], pair[1]
		s, name := d.resolve(parent.Properties[key.Value]), prefix+key.Value
		meaning := strings.ReplaceAll(key.HeadComment, "# ", "")
		if len(s.Properties) > 0 && value.Style != yaml.FlowStyle {
			if meaning != "" {
				rows += tableRow(code(name), "", "", meaning)
			}
			rows += d.valueRows(t, name+".", s, value)
			continue
		}
		if meaning == "" {
			t.Errorf("deploy/chart/values.yaml has no comment above %s", name)
		}
		text, err := yaml.Marshal(&yaml.Node{Kind: value.Kind, Tag: value.Tag, Value: value.Value, Content: value.Content, Style: yaml.FlowStyle})
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		rows += tableRow(code(name), d.typeName(s), code(strings.TrimSpace(string(text))), meaning)
	}
	return rows
}
