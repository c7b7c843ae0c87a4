package kubernetes

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"kvnet/integration/server"
)

// blankForm is a spec with a place for a value that a template may leave blank.
type blankForm struct{ name, kind, spec, value string }

func policyForm(name, fields, value string) blankForm {
	return blankForm{name, "FirewallPolicy", "{priority: 1, action: Deny, " + fields + "}", value}
}

var blankForms = []blankForm{
	policyForm("label", "namespaceSelector: {matchLabels: {team: %s}}, egress: [{}]", "red"),
	policyForm("second", "namespaceSelector: {}, vmSelector: {matchLabels: {app: db, tier: %s}}, egress: [{}]", "test"),
	policyForm("labels", "namespaceSelector: {matchLabels: %s}, egress: [{}]", "{team: red}"),
	policyForm("expressions", "namespaceSelector: {matchExpressions: %s}, egress: [{}]", "[{key: team, operator: Exists}]"),
	policyForm("selector", "namespaceSelector: {}, vmSelector: %s, egress: [{}]", "{matchLabels: {app: db}}"),
	policyForm("port", "namespaceSelector: {}, egress: [{protocol: TCP, port: %s}]", "25"),
	policyForm("cidr", "namespaceSelector: {}, ingress: [{cidr: %s}]", "192.0.2.0/24"),
	policyForm("cidrs", "namespaceSelector: {}, ingress: [{cidrs: %s}]", "[192.0.2.0/24]"),
	{"network", "Network", "{cidr: 10.1.0.0/24, namespaceSelector: {matchLabels: {team: %s}}}", "red"},
	{"provider", "ProviderNetwork", "{physicalNetwork: lan, cidr: 10.2.0.0/24, pool: {start: 10.2.0.2, end: 10.2.0.254}, namespaceSelector: {matchLabels: {team: %s}}}", "red"},
	{"group", "SecurityGroup", "{ingress: [{}], vmSelector: {matchLabels: {app: %s}}}", "db"},
}

// formManifests returns an object for each form, whose name begins with a prefix.
func formManifests(prefix string, blank bool) (all string) {
	for _, f := range blankForms {
		if blank {
			f.value = ""
		}
		all += teamManifest(f.kind, prefix+"-"+f.name, fmt.Sprintf(f.spec, f.value)) + "\n---\n"
	}
	return all
}

func TestABlankNeverSelectsMore(t *testing.T) {
	w := newWorldWith(t, server.Config{SecurityGroups: server.Default}, true)
	chart := t.TempDir()
	w.sh(fmt.Sprintf("mkdir %s/templates; echo '{apiVersion: v2, name: blank, version: 1.0.0}' >%[1]s/Chart.yaml", chart))
	helm := func(arguments string) string {
		return fmt.Sprintf("cat >%s/templates/all.yaml; helm %s %[1]s", chart, arguments)
	}
	const (
		invalid = `kubectl get kfw,knet,kpnet,ksg -o jsonpath='{range .items[*]}{.metadata.name}={.status.conditions[0].reason} {end}'`
		widened = `kubectl get events -o jsonpath='{range .items[*]}{.involvedObject.name}={.reason} {end}'`
	)
	for _, way := range []struct {
		name, before, write string
		// What the API server does not refuse must get this reason.
		query, reason string
	}{
		{name: "create", write: "kubectl create -f -"},
		{name: "replace", before: "kubectl create -f -", write: "kubectl replace -f -"},
		{name: "server", write: "kubectl apply --server-side -f -"},
		{name: "server-edit", before: "kubectl apply --server-side -f -", write: "kubectl apply --server-side -f -"},
		{name: "helm", write: helm("install --server-side=false a")},
		{name: "helm-server", write: helm("install --server-side=true b")},
		{name: "helm-server-edit", before: helm("install --server-side=true c"), write: helm("upgrade --server-side=true c")},
		{"apply", "", "kubectl apply -f -", invalid, "Invalid"},
		{"apply-edit", "kubectl apply -f -", "kubectl apply -f -", invalid, "Invalid"},
		{"helm-edit", helm("install --server-side=false d"), helm("upgrade --server-side=false d"), widened, "Widened"},
	} {
		if way.before != "" {
			w.refuses(way.before, formManifests(way.name, false), "")
			w.awaitStatuses()
		}
		out, err := w.api.Feed(w.ctx, formManifests(way.name, true), way.write+" 2>&1 || true")
		if err != nil {
			t.Fatal(err)
		}
		var accepted []string
		for _, f := range blankForms {
			name := way.name + "-" + f.name
			if !regexp.MustCompile(name + `\\?" is invalid`).MatchString(out) {
				accepted = append(accepted, name+"="+way.reason)
			}
		}
		if way.query != "" {
			w.prints(way.query, accepted...)
		} else if len(accepted) > 0 {
			t.Errorf("%v are not refused:\n%s", accepted, out)
		}
	}

	// The export of an invalid object lacks the blank key.
	w.refuses("kubectl apply -f -", teamManifest("Network", "exported", "{cidr: 10.77.0.0/24, namespaceSelector: {matchLabels: {team: green}}}"), "")
	w.refuses("kubectl apply -f -", teamManifest("Network", "exported", "{cidr: 10.77.0.0/24, namespaceSelector: {matchLabels: {team: }}}"), "")
	w.prints(invalid, "exported=Invalid")
	w.sh("kubectl get knet exported -o yaml | kubectl apply -f -")
	w.prints(widened, "exported=Widened")

	policy := func(name, selector string) string {
		return teamManifest("FirewallPolicy", name, "{priority: 1, action: Deny, egress: [{}], namespaceSelector: "+selector+"}") + "\n---\n"
	}
	w.refuses(helm("install --server-side=false e"), policy("unknown", "{team: red}"), "the keys are matchExpressions, matchLabels")
	var written strings.Builder
	var ready []string
	for i, selector := range []string{"{}", "{matchLabels: {}}", "{matchExpressions: []}", "{matchLabels: {team: ''}}"} {
		written.WriteString(policy(fmt.Sprint("empty-", i), selector))
		ready = append(ready, fmt.Sprintf("empty-%d=Ready", i))
	}
	for _, command := range []string{"create", "replace", "apply", "apply --server-side"} {
		w.refuses("kubectl "+command+" -f -", written.String(), "")
	}
	w.prints(invalid, ready...)
}

// awaitStatuses waits until kvnet has seen all objects with selectors.
func (w *world) awaitStatuses() {
	w.prints("kubectl get kfw,knet,kpnet,ksg -o jsonpath='{..status.observedGeneration}' | grep -e -1 || echo seen", "seen")
}
