package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"kvnet/northbound/api"
)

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
	if err := s.describe(t.Context(), firewallPolicies, row{key: "p"}, true); err != nil || !strings.Contains(out.String(), want) {
		t.Errorf("%v\n%.300s", err, out)
	}
	s.Format = YAML
	if err := s.describe(t.Context(), firewallPolicies, row{key: "p"}, true); err != nil || strings.Count(out.String(), "192.0.2.7") != 10000 {
		t.Errorf("YAML lacks entries: %v", err)
	}
}
