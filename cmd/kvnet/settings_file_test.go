package main

import (
	"slices"
	"strings"
	"testing"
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
			t.Errorf("%q: got %q, %v, want %q", text, settings, err, want)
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
		"- a":                  "cannot unmarshal",
	} {
		if settings, err := parseSettings([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %q, %v, want an error with %q", text, settings, err, want)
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
