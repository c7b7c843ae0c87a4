package source

import (
	"slices"
	"strings"
	"testing"
)

var podAnnotations = map[string]string{
	"app":                               "net1 blue/app",
	"other , red/shared @ lan,app":      "lan red/shared; net1 blue/other; net3 blue/app",
	"a@x,b@x,c/d/e,,f@sixteen-letters-": "x blue/a",
	`[{"name":"a","interfaceRequest":"old"},{"name":"b","namespace":"red","ips":["fd00::1","10.0.0.1/8"]}]`:        "net2 red/b 10.0.0.1; old blue/a",
	`[{"name":"a","ips":["10.0.0.1","10.0.0.2"]},{"name":"b","mac":"01:00:00:00:00:01"},{"name":"c","ips":["x"]}]`: "net1 blue/a invalid; net2 blue/b invalid; net3 blue/c invalid",
	`[null,{"name":"red/a"},{"name":"a","namespace":"_provider"}]`:                                                 "",
	`{"name":"a"}`: "",
	`[{"name":"a","ip":"x","b":{},"c":[],"d":1}]`: "net1 blue/a",
	strings.Repeat(",", MaxInterfaces) + "app":    "",
}

func TestPodEntriesAreReadAsMultusDoes(t *testing.T) {
	for text, want := range podAnnotations {
		var got []string
		for name, e := range readPodEntries("blue", text) {
			line := name + " " + e.Namespace + "/" + e.Network
			if e.Err != nil {
				line += " invalid"
			} else if e.IP.IsValid() {
				line += " " + e.IP.String()
			}
			got = append(got, line)
		}
		slices.Sort(got)
		if strings.Join(got, "; ") != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func FuzzPodEntries(f *testing.F) {
	for text := range podAnnotations {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		entries := readPodEntries("blue", text)
		for name, e := range entries {
			if len(entries) > MaxInterfaces || len(name) > maxLinkName || strings.Contains(e.Namespace+e.Network, "/") || e.MAC.IsMulticast() || len(e.Unread) > maxUnreadKeys {
				t.Errorf("%d entries, with %q: %+v", len(entries), name, e)
			}
		}
	})
}
