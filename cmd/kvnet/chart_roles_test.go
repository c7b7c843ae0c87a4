package main

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// So only the administrator writes firewall policies, ProviderNetworks, statuses and NetworkAttachmentDefinitions.
func TestTheChartLetsTeamsWriteOnlyTheirOwnKinds(t *testing.T) {
	template, err := os.ReadFile("../../deploy/chart/templates/team-roles.yaml")
	if err != nil {
		t.Fatal(err)
	}
	text := regexp.MustCompile(`(?s)\{\{.*?\}\}`).ReplaceAllString(string(template), "")
	writes := func(verb string) bool { return verb != "get" && verb != "list" && verb != "watch" }
	var writable []string
	for document := range strings.SplitSeq(text, "\n---\n") {
		var role struct {
			Rules []struct{ Resources, Verbs []string }
		}
		if err := yaml.Unmarshal([]byte(document), &role); err != nil {
			t.Fatal(err)
		}
		for _, rule := range role.Rules {
			if slices.ContainsFunc(rule.Verbs, writes) {
				writable = append(writable, rule.Resources...)
			}
		}
	}
	slices.Sort(writable)
	if want := []string{"floatingips", "networks", "routers", "securitygroups"}; !slices.Equal(writable, want) {
		t.Errorf("teams may write %v, want %v", writable, want)
	}
}
