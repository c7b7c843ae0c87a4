package settings

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

// firstTexts returns the texts of a file's first setting.
func firstTexts(text string) ([]string, error) {
	settings, err := parseSettings([]byte(text))
	if err != nil {
		return nil, err
	}
	return settingTexts(&pflag.Flag{}, settings[0])
}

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
		if got, err := firstTexts(text); err != nil || !slices.Equal(got, want) {
			t.Errorf("%q: got %q, %v, want %q", text, got, err, want)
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
		"\njoin: {a: b}":       "line 2: join must be a string",
		"join: [[a]]":          "join must be a string",
		"- a":                  "not a list",
	} {
		if settings, err := firstTexts(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %+v, %v, want an error with %q", text, settings, err, want)
		}
	}
}
