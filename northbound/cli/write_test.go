package cli

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"kvnet/northbound/client"
	"kvnet/northbound/onos"
)

func applyText(t *testing.T, s Session, manifest string) error {
	t.Helper()
	m, err := ReadManifest([]string{"-"}, strings.NewReader(manifest), nil)
	if err != nil {
		return err
	}
	return s.Apply(t.Context(), m)
}

func TestRedirectedWritesFail(t *testing.T) {
	s, out := sessionWith(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Scheme == "http":
			http.Redirect(w, r, "https://kvnet.test"+r.URL.Path, http.StatusMovedPermanently)
		case r.URL.Path == client.SecurityGroups.Path:
			_, _ = io.WriteString(w, `{"security-groups":[{"id":"g","name":"g"}]}`)
		default:
			_, _ = io.WriteString(w, `{"id":"g","name":"g"}`)
		}
	})
	ctx := t.Context()
	for command, err := range map[string]error{
		"delete":      s.Delete(ctx, securityGroups, []string{"g"}),
		"apply":       applyText(t, s, "{id: g, name: renamed}"),
		"adopt":       s.Adopt(ctx, client.Adoption{}),
		"drain":       s.Drain(ctx, "gw", false),
		"undrain":     s.Undrain(ctx, "gw"),
		"remove":      s.RemoveMember(ctx, "s1"),
		"raise-epoch": s.RaiseEpoch(ctx),
		"backup":      s.Backup(ctx, "-"),
	} {
		if err == nil || !strings.Contains(err.Error(), "https://kvnet.test/") {
			t.Errorf("%s: %v, want an error with the location", command, err)
		}
	}
	if out.Len() > 0 {
		t.Errorf("printed %q", out)
	}
}

const legacyGroup = `{"id":"g","name":"old","rules":[{"id":"r","securityGroupId":"g","direction":"ingress","portRangeMin":22,"portRangeMax":22}]}`

// legacyServer holds legacyGroup, and records the methods of writes.
func legacyServer(writes *string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method != http.MethodGet:
			*writes += r.Method
		case r.URL.Path == client.SecurityGroups.Path:
			_, _ = io.WriteString(w, `{"security-groups":[`+legacyGroup+`]}`)
		case r.URL.Path == client.SecurityGroups.Path+"/g":
			_, _ = io.WriteString(w, legacyGroup)
		default:
			http.NotFound(w, r)
		}
	}
}

func TestGetShowsTheProtocolsOfALegacyRule(t *testing.T) {
	s, out := sessionWith(t, legacyServer(new(string)))
	s.Format = Wide
	if err := s.Get(t.Context(), securityGroups, nil); err != nil || !strings.Contains(out.String(), "ingress:TCP+UDP/22 ") {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestApplyChecksSecurityRulesBeforeWriting(t *testing.T) {
	for _, c := range []struct{ name, from, to, writes, err string }{
		{"unchanged", "", "", "POST", ""},
		{"renamed group", "old", "new", "POSTPUT", ""},
		{"metadata", `"ingress"`, `"ingress","protocol":"TCP","description":"ssh","tags":["a"]`, "POSTPUT", ""},
		{"misspelt field", `"ingress"`, `"ingress","protocoll":"TCP"`, "", "no field rules[0].protocoll"},
		{"changed rule", "22", "23", "", "need a protocol"},
		{"new group", `"g"`, `"h"`, "", "need a protocol"},
	} {
		var writes string
		s, _ := sessionWith(t, legacyServer(&writes))
		err := applyText(t, s, "{id: first, name: first}\n---\n"+strings.ReplaceAll(legacyGroup, c.from, c.to))
		if writes != c.writes || (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
			t.Errorf("%s: writes %q, error %v; want %q, %q", c.name, writes, err, c.writes, c.err)
		}
	}
}

func TestImportKeepsALegacyRuleAndRefusesANewOne(t *testing.T) {
	s, _ := sessionWith(t, legacyServer(new(string)))
	source := onos.State{"security-group": {[]byte(legacyGroup), []byte(strings.ReplaceAll(legacyGroup, `"g"`, `"h"`))}}
	plan, err := onos.NewPlan(t.Context(), source, s.Client, onos.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if stored, other := plan.Items[0], plan.Items[1]; stored.Action != onos.Equal || other.Action != onos.Refuse {
		t.Errorf("stored group: %+v; new group: %+v", stored, other)
	}
}
