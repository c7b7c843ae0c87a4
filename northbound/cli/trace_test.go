package cli

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"kvnet/northbound/api"
)

func TestTheResultOfATraceNamesDisconnectedSwitches(t *testing.T) {
	const (
		way = `{"arrives": true, "steps": [{"node": %[1]q, "bridge": "br-int", "table": 0}, {"node": %[1]q, "bridge": "br-int", "table": 1}]}`
		up  = `{"node": "w1", "bridge": "br-int", "connected": true}, {"node": "w3", "bridge": "br-int"}`
	)
	for switches, want := range map[string]string{
		up + `, {"node": "w2", "bridge": "br-int", "connected": true}`: "let it pass. Use --live to test with a real packet.\n",
		up + `, {"node": "w2", "bridge": "br-int"}`:                    "but switch w2/br-int on the path is not connected.\n",
		"": "are not connected: w1/br-int, w2/br-int.\n",
	} {
		s, out := sessionWith(t, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			if strings.HasSuffix(r.URL.Path, "/switches") {
				fmt.Fprintf(w, `{"switches": [%s]}`, switches)
				return
			}
			fmt.Fprintf(w, `{"works": true, "request": %s, "answer": %s}`, fmt.Sprintf(way, "w1"), fmt.Sprintf(way, "w2"))
		})
		if err := s.Trace(t.Context(), api.TraceQuery{From: "a", To: "b"}); err != nil || !strings.HasSuffix(out.String(), want) {
			t.Errorf("got %v\n%swant %s", err, out, want)
		}
	}
}
