package main

import (
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"sigs.k8s.io/yaml"

	"kvnet/cmd/internal/settings"
	"kvnet/internal/textfile/textfiletest"
	"kvnet/northbound/kubernetes"
)

func TestTheFilesNameReachesTheServer(t *testing.T) {
	c, err := loaded(t, "--config", file(t, "name: 0123\n"))
	if err != nil || c.Name != "0123" {
		t.Errorf("name %q, %v", c.Name, err)
	}
}

func TestAListForOneValueIsRefused(t *testing.T) {
	for _, text := range []string{"data-dir: [a, b]", "data-dir: []", "name: [a, b]"} {
		if _, err := loaded(t, "--config", file(t, text)); err == nil || !strings.Contains(err.Error(), "takes one value") {
			t.Errorf("%s: %v", text, err)
		}
	}
	if c, err := loaded(t, "--config", file(t, "join: [a:1, b:1]")); err != nil || len(c.Join) != 2 {
		t.Errorf("join %q, %v", c.Join, err)
	}
}

func TestHomeInAPathIsNotTakenForAFolder(t *testing.T) {
	if _, err := loaded(t, "--data-dir", "~/kv"); err == nil || !strings.Contains(err.Error(), "--data-dir") {
		t.Errorf("%v", err)
	}
}

func TestSettingsAreReadAsPeopleWriteThem(t *testing.T) {
	const text = "name: True\n---\nguard: no\novsdb-port: 06640\nsecurity-groups: Off\ngossip-preset: RACK\nlegacy-namespaces: []\n"
	for form, name := range textfiletest.Files(t, text) {
		c, err := loaded(t, "--config", name)
		if err != nil || c.Name != "True" || c.Guard || c.OVSDBPort != 6640 || c.SecurityGroups != "false" || c.GossipPreset != "rack" || slices.Contains(c.LegacyNamespaces, "*") {
			t.Errorf("%s: %+v, %v", form, c, err)
		}
	}
	t.Setenv("KVNET_OVSDB_PORT", "06641")
	if c, err := loaded(t); err != nil || c.OVSDBPort != 6641 {
		t.Errorf("variable: %d, %v", c.OVSDBPort, err)
	}
	server, _, _ := root().Find([]string{"server"})
	if err := server.ParseFlags([]string{"--ovsdb-port=06642"}); err != nil || server.Flag("ovsdb-port").Value.String() != "6642" {
		t.Errorf("flag: %s, %v", server.Flag("ovsdb-port").Value, err)
	}
}

func TestAMistakeInTheSettingsIsNamedWithItsLine(t *testing.T) {
	for text, want := range map[string]string{
		"name: a\n---\nname: b":                         `line 3: "name" is already defined at line 1`,
		"name: a\nrest_listen: x":                       `line 2: there is no setting "rest_listen"; did you mean rest-listen?`,
		"name: a\novsdb-port: 6.640":                    `line 2: ovsdb-port: "6.640" is not a whole number`,
		"name: a\novsdb-port: true":                     `line 2: ovsdb-port: "true" is not a whole number`,
		"join:\n\t- a":                                  "line 2: the indentation has a tab",
		"name: a\nlegacy-namespaces: *":                 "line 2: a string that starts with * needs quotes",
		"name: a\nmetrics-listen: -":                    "line 2: a string that starts with - needs quotes",
		"name: a\nrest-listen: [::1]:8181":              "line 2: a string that starts with [ needs quotes",
		"name: &a":                                      "starts with #, & or ! needs quotes",
		"node-roles:\n- gateway: x\n  nodes:":           "line 3: nodes has no value",
		"node-roles:\n- gateway: x\n  runVMs: maybe":    "line 3: runVMs must be true or false",
		"node-roles:\n- nodes: a":                       "line 2: nodes must be a list",
		"node-roles:\n- uplinks: [eth1]":                "line 2: uplinks must be a mapping",
		"node-roles:\n- uplinks: {x: [eth1]}":           "line 2: x must be a single value",
		"node-roles: {gateway: x}":                      "line 1: node-roles must be a list",
		"node-roles:\n- interface: eth1":                `line 2: there is no field "interface": the fields are nodes, nodeSelector, gateway, runVMs, uplinks`,
		"guard=false":                                   `line 1: settings are lines of "name: value"`,
		"name: a\nguard: " + strings.Repeat("x", 1<<16): "line 2: guard:",
	} {
		if _, err := loaded(t, "--config", file(t, text)); err == nil || !strings.Contains(err.Error(), want) || len(err.Error()) > 1024 {
			t.Errorf("%.40q: %.300v, want %s", text, err, want)
		}
	}
}

func TestNodeRolesAreAListOrItsText(t *testing.T) {
	const text = `[{nodes: ["010"], gateway: outside, uplinks: {outside: eth1}}, {nodeSelector: {ssd: "no"}}]`
	want := kubernetes.NodeRoles{
		{Nodes: []string{"010"}, Gateway: "outside", Uplinks: map[string]string{"outside": "eth1"}},
		{NodeSelector: map[string]string{"ssd": "no"}},
	}
	for _, value := range []string{
		"\n- nodes: [010]\n  gateway: outside\n  uplinks:\n    outside: eth1\n- nodeSelector: {ssd: no}",
		text, "'" + text + "'", "|\n  " + text, "['" + text + "']",
	} {
		if c, err := loaded(t, "--config", file(t, "node-roles: "+value)); err != nil || !reflect.DeepEqual(c.NodeRoles, want) {
			t.Errorf("%s: %+v, %v", value, c.NodeRoles, err)
		}
	}
	if c, err := loaded(t, "--config", file(t, "node-roles: []")); err != nil || len(c.NodeRoles) > 0 {
		t.Errorf("an empty list: %+v, %v", c.NodeRoles, err)
	}
}

func TestEveryFieldOfANodeRoleMeansTheSameInAFileAsInTheFlag(t *testing.T) {
	for _, run := range []string{"runVMs: true", "runVMs: yes", "runVMs: On", "runVMs: false", "runVMs: null", "runvms: true"} {
		text := "[{nodes: [a], nodeSelector: {runVMs: 'yes'}, gateway: 'true', uplinks: {'true': 'on'}, " + run + "}]"
		flag, err := loaded(t, "--node-roles", text)
		if err != nil {
			t.Fatal(err)
		}
		role := reflect.ValueOf(flag.NodeRoles[0])
		for f, v := range role.Fields() {
			if v.IsZero() && run == "runVMs: true" {
				t.Errorf("this test does not set %s", f.Name)
			}
		}
		for _, form := range []string{text, strings.ReplaceAll(text, "'", "")} {
			if c, err := loaded(t, "--config", file(t, "node-roles: "+form)); err != nil || !reflect.DeepEqual(c.NodeRoles, flag.NodeRoles) {
				t.Errorf("%s: %+v, %v, want %+v", form, c.NodeRoles, err, flag.NodeRoles)
			}
		}
	}
}

// The chart passes a string as it is, and a number or a boolean as JSON. TestChartSchemaListsAllFlags keeps its names complete.
func TestAFileAcceptsWhatTheFlagOrTheChartAccepts(t *testing.T) {
	texts := []string{"", "-", "*", "a,b", `"a,b",c`, "[::1]:1", "true", "F", "0", "7", "0x10", "65_535",
		"90s", "1h30m", "20%", "a: b", "# a", "null"}
	chart := []string{"true", "false", "yes", "Off", "0", "6650", "6650.0", "1e4", "65_535", "0x100", "0.0", "1.5", "90s", "20%", "a,b"}
	for _, command := range []func() *cobra.Command{serverCommand, agentCommand} {
		command().Flags().VisitAll(func(f *pflag.Flag) {
			accepted := 0
			compare := func(argument, inFile string, sameText bool) {
				byFlag, byFile := command().Flags(), command().Flags()
				if f.Name == "config" || byFlag.Set(f.Name, argument) != nil {
					return
				}
				accepted++
				name := file(t, f.Name+": "+inFile)
				err := settings.Load(byFile, &name)
				got, want := byFile.Lookup(f.Name).Value.String(), byFlag.Lookup(f.Name).Value.String()
				// A string stays as it was typed in a file, and security-groups reads any boolean.
				isText := strings.HasPrefix(f.Value.Type(), "string")
				if err != nil || !strings.EqualFold(got, want) && (sameText || !isText) && f.Name != "security-groups" {
					t.Errorf("%s: %s is %q, %v, but the flag is %q", f.Name, inFile, got, err, want)
				}
			}
			for _, text := range texts {
				compare(text, strconv.Quote(text), true)
			}
			for _, value := range chart {
				passed, err := yaml.YAMLToJSON([]byte(value)) // as Helm reads it
				if err != nil {
					t.Fatal(err)
				}
				compare(strings.Trim(string(passed), `"`), value, false)
			}
			if accepted == 0 && f.Name != "config" {
				t.Errorf("add a value that --%s accepts", f.Name)
			}
		})
	}
}

func TestEverySettingThatTakesYAMLTakesItInAFile(t *testing.T) {
	for _, cmd := range []*cobra.Command{serverCommand(), agentCommand()} {
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Name == "config" || !strings.Contains(f.Usage, "JSON") && !strings.Contains(f.Usage, "YAML") {
				return
			}
			empty := "{}"
			if strings.Contains(f.Usage, "YAML list") {
				empty = "[{}]"
			}
			name := file(t, f.Name+": "+empty)
			if err := settings.Load(cmd.Flags(), &name); err != nil || f.Value.String() != empty {
				t.Errorf("--%s is %s, %v; define it with settings.StructureVar", f.Name, f.Value, err)
			}
		})
	}
}
