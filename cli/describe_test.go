package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"kvnet/northbound/api"
)

func TestDescribePrintsTheChangesOfAWriteOnce(t *testing.T) {
	changes := []api.FieldChange{{Field: "members", Old: "a", New: "b"}}
	events := []api.PastEvent{{Revision: 7, Changes: changes}, {Revision: 7, Changes: changes}, {Revision: 7, Changes: changes}, {Revision: 8, Changes: changes}}
	var got []string
	for _, e := range withoutRepeatedChanges(events) {
		got = append(got, changeText(e))
	}
	if want := []string{"members: a -> b", "", "", "members: a -> b"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestDescribePrintsEachWaitOnce(t *testing.T) {
	var story api.Story
	const waits = `{"waiting":[{"owner":"a/n","for":"all nodes"},{"owner":"a/n","for":"a gateway"},{"owner":"b/n","for":"all nodes"},{"owner":"b/n","for":"all nodes"}]}`
	if err := json.Unmarshal([]byte(waits), &story); err != nil {
		t.Fatal(err)
	}
	if got, want := fmt.Sprint(waitingRows(story)), "[[all nodes (a/n, b/n)] [a gateway (a/n)]]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestDescribePrintsTheKeysInOwnersAsTheyWereWritten(t *testing.T) {
	s, out := sessionWith(t, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/switches") {
			_, _ = fmt.Fprint(w, "{}")
			return
		}
		_, _ = fmt.Fprint(w, `{"spec":{},"waiting":[{"owner":"snat/red%2Fedge%201%25","for":"a gateway"},{"owner":"snat/a%1B%0Ab","for":"a MAC"}],`+
			`"flows":[{"owner":"routing/red%2Fedge/peer/blue%2Fhub","rule":"drop"}]}`)
	})
	s.Format = Wide
	if err := s.describe(t.Context(), securityGroups, row{key: "g"}, true, noSwitches); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"(snat/red/edge 1%)", " routing/red/edge/peer/blue/hub "} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("want %q in\n%s", want, out)
		}
	}
	if strings.Contains(out.String(), "\x1b") {
		t.Errorf("a control character reaches the terminal: %q", out)
	}
}

func TestDescribeCountsALongListUnlessItPrintsYAML(t *testing.T) {
	const rule = `{"direction":"ingress","remoteIpPrefix":"192.0.2.7/32"}`
	s, out := sessionWith(t, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/switches") {
			_, _ = fmt.Fprint(w, "{}")
			return
		}
		_, _ = fmt.Fprintf(w, `{"spec":{"name":"p","networks":["app"],"rules":[%s],"log":"All"}}`, strings.Repeat(rule+",", 9999)+rule)
	})
	const want = "  name: p\n  networks:\n    - app\n  rules: 10000 entries (-o yaml lists them)\n  log: All\n"
	if err := s.describe(t.Context(), firewallPolicies, row{key: "p"}, true, noSwitches); err != nil || !strings.Contains(out.String(), want) {
		t.Errorf("%v\n%.300s", err, out)
	}
	s.Format = YAML
	if err := s.describe(t.Context(), firewallPolicies, row{key: "p"}, true, noSwitches); err != nil || strings.Count(out.String(), "192.0.2.7") != 10000 {
		t.Errorf("YAML lacks entries: %v", err)
	}
}

func noSwitches() (switchesByID, error) { return nil, nil }
