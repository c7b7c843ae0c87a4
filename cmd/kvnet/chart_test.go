package main

import (
	"encoding/json"
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/spf13/pflag"
)

func TestChartSchemaListsAllFlags(t *testing.T) {
	const file = "../../deploy/chart/values.schema.json"
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var schema struct {
		Definitions map[string]struct{ PropertyNames struct{ Enum []string } }
	}
	if err := json.Unmarshal(text, &schema); err != nil {
		t.Fatal(err)
	}
	for definition, flags := range map[string]*pflag.FlagSet{"serverSettings": serverCommand().Flags(), "agentSettings": agentCommand().Flags()} {
		listed := schema.Definitions[definition].PropertyNames.Enum
		flags.VisitAll(func(f *pflag.Flag) {
			if !slices.Contains(listed, f.Name) {
				t.Errorf("add %q to %s in %s", f.Name, definition, file)
			}
		})
		for _, name := range listed {
			if flags.Lookup(name) == nil {
				t.Errorf("remove %q from %s in %s", name, definition, file)
			}
		}
	}
}

func TestChartSchemaHasNoKeywordWhoseRefusalGivesNoReason(t *testing.T) {
	text, err := os.ReadFile("../../deploy/chart/values.schema.json")
	if err != nil {
		t.Fatal(err)
	}
	for _, keyword := range regexp.MustCompile(`"(not|oneOf|pattern)":.*`).FindAll(text, -1) {
		t.Errorf("check this in templates/validate.yaml, which can say why: %s", keyword)
	}
}
