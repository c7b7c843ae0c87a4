package kubernetes

import (
	"fmt"
	"io"
	"net/http"
	"path"
	"strings"
	"sync"
	"testing"

	"kvnet/internal/test/testenv"
	"kvnet/northbound/kubernetes/internal/kubeevent"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

func (s *apiServer) applyIn(namespace, text string) {
	s.apply(strings.ReplaceAll(text, "metadata: {name:", "metadata: {namespace: "+namespace+", name:"))
}

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	testenv.Until(t, what, ok)
}

const badSelector = `{vmSelector: {matchLabels: {"not a key": x}}}`

func TestANamespaceWhoseRequestsHangDelaysNoOther(t *testing.T) {
	s := newAPIServer(t)
	var hung sync.Map // by resource
	s.intercept = func(_ http.ResponseWriter, r *http.Request) bool {
		if !strings.Contains(r.URL.Path, "/namespaces/red/") {
			return false
		}
		hung.Store(path.Base(r.URL.Path), true)
		_, _ = io.Copy(io.Discard, r.Body) // or the end of the request goes unnoticed
		<-r.Context().Done()
		return true
	}
	s.apply(namespaceYAML("red", "{}"))
	s.apply(namespaceYAML("blue", "{}"))
	for i := range 3 * workers {
		s.applyIn("red", teamYAML(team.KindNetwork, fmt.Sprint("n", i), "{cidr: 10.0.0.0/24}"))
	}
	for i := range kubeevent.MaxQueued + 100 {
		s.applyIn("red", teamYAML(team.KindSecurityGroup, fmt.Sprint("g", i), badSelector))
	}
	watching(t, s.kubeconfig())
	for _, resource := range []string{"status", "events", source.NetworkDefinitions.Resource.Resource} {
		eventually(t, "red's write of "+resource, func() bool { _, ok := hung.Load(resource); return ok })
	}
	s.applyIn("blue", teamYAML(team.KindNetwork, "app", "{cidr: 10.0.0.0/24}"))
	s.applyIn("blue", teamYAML(team.KindSecurityGroup, "good", "{vmSelector: {}}"))
	s.applyIn("blue", teamYAML(team.KindSecurityGroup, "bad", badSelector))
	s.untilReady(source.TeamKinds[team.KindSecurityGroup], "blue:good", "True Ready vmSelector selects no VM of the namespace, so the group has no effect [SelectsNoVM]")
	s.untilTold("bad", "label selector")
	eventually(t, "blue's definition", func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.objects["/apis/k8s.cni.cncf.io/v1/namespaces/blue/network-attachment-definitions/app"] != nil
	})
}

func TestALongMessageIsTruncatedAndKeepsItsCause(t *testing.T) {
	s := newAPIServer(t)
	watching(t, s.kubeconfig())
	s.applyIn("blue", teamYAML(team.KindSecurityGroup, "long", `{vmSelector: {matchLabels: {? "`+strings.Repeat("ä", 20000)+`": x}}}`))
	groups := source.TeamKinds[team.KindSecurityGroup]
	eventually(t, "a status and an event", func() bool { return s.ready(groups, "blue:long") != "" && len(s.told("long")) > 0 })
	for message, limit := range map[string]int{
		strings.TrimPrefix(s.ready(groups, "blue:long"), "False Invalid "): source.MaxMessage, s.told("long")[0]: kubeevent.MaxMessage,
	} {
		if len(message) > limit || !strings.Contains(message, "label selector") || !strings.Contains(message, "name part must") {
			t.Errorf("%d bytes, of at most %d: %.2000s", len(message), limit, message)
		}
	}
}
