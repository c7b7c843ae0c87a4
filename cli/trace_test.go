package cli

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"kvnet/northbound/api"
)

func TestTheResultOfATraceNamesUnreachableNodes(t *testing.T) {
	for response, want := range map[string]string{
		`"works": true`:                              "let it pass. Use --live to test with a real packet.\n",
		`"works": true, "unreachable": ["w2"]`:       "let it pass, but node w2 on the path is unreachable.\n",
		`"works": true, "unreachable": ["w1", "w2"]`: "let it pass, but these nodes on the path are unreachable: w1, w2.\n",
		`"works": false, "unreachable": ["w2"]`:      "it does not work, and node w2 on the path is unreachable.\n",
	} {
		s, out := sessionWith(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprintf(w, "{%s}", response)
		})
		if err := s.Trace(t.Context(), api.TraceQuery{From: "a", To: "b"}); err != nil || !strings.HasSuffix(out.String(), want) {
			t.Errorf("got %v\n%swant %s", err, out, want)
		}
	}
}

func TestTheNamespaceOfADestinationFollowsItsKind(t *testing.T) {
	s := Session{Namespace: "blue"}
	for given, want := range map[string]string{"shop": "blue/shop", "floating-ip:shop": "floating-ip:blue/shop", "loadbalancer:red/www": "loadbalancer:red/www"} {
		if got := s.qualifiedDestination(given); got != want {
			t.Errorf("%s becomes %s, want %s", given, got, want)
		}
	}
}
