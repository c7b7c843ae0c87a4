package onos

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"kvnet/northbound/client"
)

func TestRemarksSayWhereNodesAndPortsComeFrom(t *testing.T) {
	const needed = "`kubevirt-nodes -j` in the ONOS shell"
	for _, c := range []struct {
		kubernetes string
		state      State
		want, not  string
	}{
		{`{"server":"https://192.0.2.250:6443","connected":true,"reason":""}`, State{}, "come from there", needed},
		{`{"server":"https://192.0.2.250:6443","connected":false,"reason":"connection refused"}`, State{}, "connection refused", "(--kubeconfig)"},
		{`{"server":"","connected":false,"reason":""}`, State{}, needed, "can't read"},
		{`{"server":"","connected":false,"reason":""}`, State{Nodes: []json.RawMessage{}}, "(--kubeconfig)", needed},
	} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte(c.kubernetes)) }))
		defer s.Close()
		k, err := AskKubernetes(t.Context(), client.Client{URL: s.URL})
		if text := strings.Join(k.Remarks(c.state), "\n"); err != nil || !strings.Contains(text, c.want) || strings.Contains(text, c.not) {
			t.Errorf("%s: %v, %s; want %q and not %q", c.kubernetes, err, text, c.want, c.not)
		}
	}
}
