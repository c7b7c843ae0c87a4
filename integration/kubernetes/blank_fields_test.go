package kubernetes

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"

	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
	"kvnet/internal/test/testsample"
)

// blankOutcome is what becomes of an object with a blank field.
type blankOutcome string

const (
	rejected blankOutcome = "refused or Invalid"
	warned   blankOutcome = "Ready with a warning"
	silent   blankOutcome = "Ready without a warning"
	// dropped is for a blank that admits nothing more. The API server drops it, or refuses it in a server-side apply.
	dropped blankOutcome = "Ready, or refused server-side"
)

type blankField struct {
	form   specForm
	fields string
	want   blankOutcome
}

func blankFields() []blankField {
	all := []blankField{
		{aGroup, "ingress: [{protocol: null}]", warned},
		{aGroup, "ingress: [{protocol: null, port: 22}]", rejected},
		{aGroup, "ingress: [{protocol: TCP, port: null}]", warned},
		{aGroup, "ingress: [{protocol: TCP, port: 22, endPort: null}]", dropped},
		{aGroup, "ingress: [{protocol: TCP, port: 22, cidr: null}]", warned},
		{aGroup, "egress: [{network: null}]", warned},
		{aGroup, "egress: [{securityGroup: null}]", warned},
		{aGroup, "ingress: [{cluster: null}]", warned},
		{aGroup, "ingress: [{network: app, cidr: null, securityGroup: null, cluster: null}]", silent},
		{aGroup, "ingress: [], egress: null", warned},
		{aGroup, "ingress: null, egress: []", warned},
		{aPolicy, "egress: [{protocol: null}]", rejected},
		{aPolicy, "egress: [{protocol: TCP, port: null}]", rejected},
		{aPolicy, "egress: [{protocol: TCP, port: 25, endPort: null}]", dropped},
		{aPolicy, "egress: [{protocol: TCP, port: 25, endPort: null, cidr: null}]", rejected},
		{aPolicy, "ingress: [{cidr: null}]", rejected},
		{aPolicy, "ingress: [{cidrs: null}]", rejected},
		{aPolicy, "ingress: [{except: null}]", rejected},
		{aPolicy, "ingress: [{}], vmSelector: null", rejected},
		{aNetwork, "bandwidth: null", warned},
		{aNetwork, "bandwidth: {ingress: 1M, egress: null}", warned},
		{specForm{"ProviderNetwork", "physicalNetwork: NAME, cidr: 10.0.0.0/24, pool: {start: 10.0.0.2, end: 10.0.0.254}, "}, "namespaceSelector: {}, external: true, blockedPrefixes: null", warned},
	}
	for _, form := range []specForm{
		{"SecurityGroup", "ingress: [], vmSelector: "},
		{"Network", "cidr: 10.0.0.0/24, namespaceSelector: "},
		{"ProviderNetwork", "physicalNetwork: NAME, cidr: 10.0.0.0/24, pool: {start: 10.0.0.2, end: 10.0.0.254}, namespaceSelector: "},
		{"FirewallPolicy", "priority: 1, action: Deny, egress: [{}], namespaceSelector: "},
		{"FirewallPolicy", "priority: 1, action: Deny, egress: [{}], namespaceSelector: {}, vmSelector: "},
	} {
		all = append(all, []blankField{
			{form, "{matchLabels: {app: web}, matchExpressions: null}", warned},
			{form, "{matchLabels: null, matchExpressions: [{key: app, operator: Exists}]}", warned},
			{form, "{matchLabels: null, matchExpressions: null}", rejected},
			{form, "{matchLabels: {}, matchExpressions: null}", rejected},
			{form, "{matchLabels: null}", rejected},
			{form, "{matchLabels: {app: null}, matchExpressions: [{key: app, operator: Exists}]}", rejected},
			{form, "{matchExpressions: [{key: null, operator: Exists}]}", rejected},
			{form, "{matchExpressions: [{key: app, operator: null}]}", rejected},
			{form, "{matchExpressions: [{key: app, operator: NotIn, values: null}]}", rejected},
			{form, "{matchExpressions: [{key: app, operator: NotIn, values: [null]}]}", rejected},
			{form, "{matchExpressions: [{key: app, operator: Exists, values: null}]}", dropped},
		}...)
	}
	return all
}

var kubectlWrites = map[string]string{"c": "create", "a": "apply", "s": "apply --server-side"}

// writeBlankFields writes each case in each way. An object's name is the prefix, the way and the number of the case.
func (w *world) writeBlankFields(prefix string) {
	for way, command := range kubectlWrites {
		var manifests strings.Builder
		for i, f := range blankFields() {
			name := fmt.Sprint(prefix, way, i)
			manifests.WriteString(strings.ReplaceAll(f.form.manifest(name, f.fields), "NAME", name))
		}
		_, err := w.api.Feed(w.ctx, manifests.String(), "kubectl "+command+" -f - || true")
		w.must(err)
	}
}

// acceptedObjects says of each object whether kvnet has accepted it. A ProviderNetwork may then still wait for an uplink.
func (w *world) acceptedObjects() map[string]bool {
	accepted := map[string]bool{}
	for pair := range strings.FieldsSeq(w.sh(`kubectl get kfw,knet,kpnet,ksg -o jsonpath='{range .items[*]}{.metadata.name}={.status.conditions[0].reason} {end}'`)) {
		name, reason, _ := strings.Cut(pair, "=")
		accepted[name] = reason == "Ready" || reason == "Waiting"
	}
	return accepted
}

// objectsWarnedOfBlanks prints their names.
const objectsWarnedOfBlanks = `kubectl get events -o json | jq -r '.items[] | select(.message | test("EmptyValue|admits nobody")).involvedObject.name'`

// expectBlankOutcomes waits until the objects that were written in some ways have their outcomes.
func (w *world) expectBlankOutcomes(prefix string, ways ...string) {
	w.t.Helper()
	testenv.Eventually(w.t, "the outcomes of blank fields", func() error {
		accepted := w.acceptedObjects()
		warnings := strings.Fields(w.sh(objectsWarnedOfBlanks))
		var errs []error
		for _, way := range ways {
			for i, f := range blankFields() {
				name := fmt.Sprint(prefix, way, i)
				isAccepted, exists := accepted[name]
				got := silent
				switch {
				case f.want == dropped && (isAccepted || way == "s" && !exists):
					got = dropped
				case !isAccepted:
					got = rejected
				case slices.Contains(warnings, name):
					got = warned
				}
				if got != f.want {
					errs = append(errs, fmt.Errorf("%s of a %s with %s is %s, want %s", kubectlWrites[way], f.form.kind, f.fields, got, f.want))
				}
			}
		}
		return errors.Join(errs...)
	})
}

func TestEachBlankFieldIsRejectedOrWarnedOfIfItAdmitsMore(t *testing.T) {
	onEachKubernetes(t, func(t *testing.T) {
		w := newWorldWith(t, server.Config{SecurityGroups: server.Default}, true)
		w.kubectlWith("create", aNetwork.manifest("app", ""))
		w.writeBlankFields("new")
		w.awaitStatuses()
		w.expectBlankOutcomes("new", "c", "a", "s")

		w.kubectlWith("create", `{apiVersion: kubevirt.io/v1, kind: SecurityGroup, metadata: {name: onos-group}, spec: {id: g, name: g,
			rules: [{id: a, securityGroupId: g, direction: ingress, remoteIpPrefix: null}]}}`,
			`{apiVersion: kubevirt.io/v1, kind: SecurityGroupRule, metadata: {name: onos-rule}, spec: {id: b, securityGroupId: g, direction: ingress, protocol: null}}`)
		w.prints(objectsWarnedOfBlanks, "onos-group", "onos-rule")
		w.until(networking+"/security-group/g", `"id":"g"`, `!"id":"a"`, `!"id":"b"`)
	})
}

// The CRDs of v0.8.0 drop a blank field, and objects that were stored under them stay so.
func TestBlankFieldsThatWereStoredUnderEarlierCRDsKeepWorking(t *testing.T) {
	w := newWorldWith(t, server.Config{SecurityGroups: server.Default}, false)
	w.must(errors.Join(w.kvnet.Stop(), w.api.InstallTeamKinds(w.ctx)))
	w.sh("kubectl replace -f " + w.releasedChart("v0.8.0") + "/files/crds; kubectl apply -f " + recorded + "nodes.yaml")
	w.kubectlWith("create", aNetwork.manifest("app", ""))
	w.writeBlankFields("old")

	w.sh("kubectl replace -f ../../deploy/chart/files/crds")
	w.awaitCurrentCRDs()
	w.must(w.kvnet.Start(w.ctx))
	w.awaitStatuses()
	w.expectBlankOutcomes("old", "a") // only kubectl apply has left a trace of each blank

	// The sample lists the cases that a server of v0.8.0 has accepted.
	worked := strings.Split(strings.TrimSpace(string(testsample.Read(t, "testdata/blank-fields-v0.8.0.txt"))), "\n")
	accepted := w.acceptedObjects()
	for way, command := range kubectlWrites {
		for i, f := range blankFields() {
			if accepted[fmt.Sprint("old", way, i)] {
				description := fmt.Sprintf("%s of a %s with %s%s", command, f.form.kind, f.form.required, f.fields)
				worked = slices.DeleteFunc(worked, func(line string) bool { return line == description })
			}
		}
	}
	if len(worked) > 0 {
		t.Errorf("these no longer work:\n%s", strings.Join(worked, "\n"))
	}
}

// sshGroup is a form of a security group whose only rule is for port 22.
type sshGroup struct{ resource, id, manifest, peerKey string }

var sshGroups = []sshGroup{
	{"ksg", "default/ssh", aGroup.manifest("ssh", "ingress: [{protocol: TCP, port: 22, %s}]"), "cidr"},
	{"securitygroups.kubevirt.io", "g", `{apiVersion: kubevirt.io/v1, kind: SecurityGroup, metadata: {name: ssh}, spec: {id: g, name: g,
		rules: [{id: a, securityGroupId: g, direction: ingress, protocol: TCP, portRangeMin: 22, %s}]}}`, "remoteIpPrefix"},
	{"securitygrouprules.kubevirt.io", "h", `{apiVersion: kubevirt.io/v1, kind: SecurityGroupRule, metadata: {name: ssh},
		spec: {id: b, securityGroupId: h, direction: ingress, protocol: TCP, portRangeMin: 22, %s}}`, "remoteIpPrefix"},
}

func (g sshGroup) withPeer(value string) string { return fmt.Sprintf(g.manifest, g.peerKey+": "+value) }

func TestABlankRuleStaysClosedWhenItsExportIsApplied(t *testing.T) {
	onEachKubernetes(t, func(t *testing.T) {
		w := newWorldWith(t, server.Config{SecurityGroups: server.Default}, true)
		w.kubectlWith("create", "{apiVersion: kubevirt.io/v1, kind: SecurityGroup, metadata: {name: empty}, spec: {id: h, name: h}}")
		for _, g := range sshGroups {
			get := "kubectl get " + g.resource + " ssh "
			expectClosed := func() {
				t.Helper()
				// New conditions show that kvnet has read this version.
				w.sh("kubectl patch " + g.resource + " ssh --subresource status --type merge -p 'status: {conditions: null}'")
				w.prints(get+"-o jsonpath='{.status.conditions}'", "admits nobody")
				w.until(networking+"/security-group/"+url.PathEscape(g.id), `!"portRangeMin"`, `"id"`)
			}
			w.kubectlWith("apply", g.withPeer(""))
			expectClosed()
			for _, write := range []string{"apply", "apply", "replace", "replace --force"} {
				w.sh(get + "-o yaml | kubectl " + write + " -f -")
				expectClosed()
			}
			w.sh(get + "-o json | jq 'del(.status)' | kubectl apply -f -")
			w.until(networking+"/security-group/"+url.PathEscape(g.id), `"portRangeMin":22`)
			w.expectWidened(g)
		}
	})
}

// expectWidened waits for the event about the peer of the present object.
func (w *world) expectWidened(g sshGroup) {
	w.t.Helper()
	w.prints("kubectl get events --field-selector reason=Widened,involvedObject.uid=$(kubectl get "+g.resource+" ssh -o jsonpath={.metadata.uid})", g.peerKey+", so it may")
}

func TestARuleThatLosesItsPeerToAMergePatchGetsAnEvent(t *testing.T) {
	onEachKubernetes(t, func(t *testing.T) {
		w := newWorldWith(t, server.Config{SecurityGroups: server.Default}, true)
		chart := t.TempDir()
		w.sh(fmt.Sprintf("mkdir %s/templates; echo '{apiVersion: v2, name: blank, version: 1.0.0}' >%[1]s/Chart.yaml", chart))
		helm := fmt.Sprintf("cat >%s/templates/all.yaml; helm upgrade --install --server-side=false ssh %[1]s", chart)
		for _, g := range sshGroups {
			for _, edit := range []string{helm, "kubectl patch " + g.resource + " ssh --type merge --patch-file /dev/stdin"} {
				w.refuses(helm, g.withPeer("10.0.0.0/8"), "")
				w.prints("kubectl get "+g.resource+" ssh -o jsonpath='seen={.status.observedGeneration}'", "seen=1")
				w.refuses(edit, "---\n"+g.withPeer(""), "")
				w.expectWidened(g)
				w.sh("helm uninstall ssh")
			}
		}
	})
}
