package main

import (
	"slices"
	"strings"
	"testing"

	"kvnet/internal/textfile/textfiletest"
)

func TestASettingOfTheFileIsTakenAsItIsWritten(t *testing.T) {
	for text, want := range map[string][]string{
		"name: 0123":                          {"0123"},
		"name: 1e3":                           {"1e3"},
		"name: 0x10":                          {"0x10"},
		"name: 2026-12-17":                    {"2026-12-17"},
		"name: 1_000":                         {"1_000"},
		"name: yes":                           {"yes"},
		"name: 1.10":                          {"1.10"},
		`name: ""`:                            {""},
		`name: "null"`:                        {"null"},
		"name: 12345678901234567890":          {"12345678901234567890"},
		"name: [010, a]":                      {"010", "a"},
		"name: []":                            nil,
		"name: &n 007\nother: *n":             {"007"},
		"name: |-\n  a b":                     {"a b"},
		"# only a comment\nname: plain # end": {"plain"},
	} {
		settings, err := parseSettings([]byte(text))
		if err != nil || len(settings) == 0 || !slices.Equal(settings[0].texts, want) {
			t.Errorf("%q: got %+v, %v, want %q", text, settings, err, want)
		}
	}
}

func TestASettingOfTheFileWithoutAValueIsRefused(t *testing.T) {
	for text, want := range map[string]string{
		"data-dir:":            "line 1: data-dir has no value",
		"data-dir: ~":          "line 1: data-dir has no value",
		"data-dir: null":       "line 1: data-dir has no value",
		"join: [a, ]\njoin: b": "already defined",
		"join: [a, ~]":         "line 1: join has no value",
		"\njoin: {a: b}":       "line 2: join must be a text",
		"join: [[a]]":          "join must be a text",
		"- a":                  "not a list",
	} {
		if settings, err := parseSettings([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %+v, %v, want an error with %q", text, settings, err, want)
		}
	}
}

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
		"guard=false":                                   `line 1: settings are lines of "name: value"`,
		"name: a\nguard: " + strings.Repeat("x", 1<<16): "line 2: guard:",
	} {
		if _, err := loaded(t, "--config", file(t, text)); err == nil || !strings.Contains(err.Error(), want) || len(err.Error()) > 1024 {
			t.Errorf("%.40q: %.300v, want %s", text, err, want)
		}
	}
}
