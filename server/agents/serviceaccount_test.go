package agents

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvnet/agentapi/kube"
	"kvnet/model"
	"kvnet/model/state"
)

// reviewingClient is a client of an API server that gives every TokenReview the same status.
func reviewingClient(t *testing.T, status string) *kube.Client {
	t.Helper()
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = fmt.Fprintf(w, `{"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "status": %s}`, status)
	}))
	t.Cleanup(api.Close)
	const config = "current-context: c\ncontexts: [{name: c, context: {cluster: c, namespace: kvnet}}]\nclusters: [{name: c, cluster: {server: %q}}]"
	file := filepath.Join(t.TempDir(), "kubeconfig")
	must(t, os.WriteFile(file, fmt.Appendf(nil, config, api.URL), 0o600))
	client, err := kube.NewClient(file)
	must(t, err)
	return client
}

func TestOnlyAPodBoundTokenOfTheAgentsAccountEnrolsANode(t *testing.T) {
	t.Parallel()
	const valid = `{"authenticated": true, "audiences": ["kvnet"], "user": {"username": "system:serviceaccount:kvnet:agent",
		"extra": {"authentication.kubernetes.io/pod-name": ["p"], "authentication.kubernetes.io/node-name": ["w1"]}}}`
	for name, status := range map[string]string{
		"valid":             valid,
		"revoked":           strings.Replace(valid, "true", "false", 1),
		"another audience":  strings.Replace(valid, `["kvnet"]`, `["api"]`, 1),
		"another account":   strings.Replace(valid, "kvnet:agent", "kvnet:other", 1),
		"another namespace": strings.Replace(valid, "kvnet:agent", "blue:agent", 1),
		"without a pod":     strings.Replace(valid, "pod-name", "other", 1),
		"without a node":    strings.Replace(valid, "node-name", "other", 1),
	} {
		s := &Service{c: Config{Kubernetes: &Kubernetes{Client: reviewingClient(t, status), Account: kube.ServiceAccount{Namespace: "kvnet", Name: "agent"}}}}
		request := httptest.NewRequest(http.MethodPost, "/", nil)
		request.Header.Set("Authorization", "Bearer token")
		id, refusal := s.authenticate(request)
		isEnrolled := refusal == nil && id.Node == "w1"
		isRefused := refusal != nil && refusal.status == http.StatusForbidden
		if status == valid && !isEnrolled || status != valid && !isRefused {
			t.Errorf("%s: node %q, refusal %v", name, id.Node, refusal)
		}
	}
}

func TestOnlyNodesOfAnIPv6PrefixHaveTokensReviewedAtOnce(t *testing.T) {
	t.Parallel()
	db := state.New()
	node := &model.Node{Hostname: "w1", ManagementIP: netip.MustParseAddr("2001:db8::11")}
	must(t, db.Apply(1, []state.Event{{Kind: node.Kind(), Key: node.Key(), Object: node}}))
	s := &Service{c: Config{DB: db, Kubernetes: &Kubernetes{Client: reviewingClient(t, "{}")}}}
	s.reviewing.Store(s.limitKey("[2001:db8::98]:1"), struct{}{})
	for client, want := range map[string]int{
		"[2001:db8::99]:1":   http.StatusTooManyRequests,
		"[2001:db8::11]:1":   http.StatusForbidden,
		"[2001:db8:1::99]:1": http.StatusForbidden,
	} {
		if _, refusal := s.authenticateServiceAccount(&http.Request{RemoteAddr: client}, "token"); refusal == nil || refusal.status != want {
			t.Errorf("%s: %v, want the status %d", client, refusal, want)
		}
	}
}
