package kubernetes

import (
	"fmt"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/source"
)

func TestNodeRolesStandInForAnnotations(t *testing.T) {
	roles, err := ParseNodeRoles(`[{"uplinks":{"lan":"eth1"}}, {nodes: [gw, own], gateway: outside, uplinks: {outside: eth1}}, {nodeSelector: {rack: a}, uplinks: {san: eth2}},
		{nodes: [both, later, dedicated], gateway: outside, runVMs: true, uplinks: {outside: br0}}, {nodes: [later], gateway: outside, uplinks: {outside: br0}}]`)
	if err != nil {
		t.Fatal(err)
	}
	s := newAPIServer(t)
	for _, metadata := range []string{"name: gw", "name: plain", "name: racked, labels: {rack: a}", `name: own, annotations: {` + source.PhysnetAnnotation + `: '[{"network":"outside","interface":"bond0"}]'}`,
		"name: both", "name: later", `name: dedicated, annotations: {` + source.GatewayAnnotation + `: '{"gatewayBridgeName":"outside"}'}`} {
		s.apply("kind: Node\nmetadata: {" + metadata + "}\nstatus: {addresses: [{type: InternalIP, address: 192.0.2.1}]}")
	}
	watchingWith(t, Config{Kubeconfig: s.kubeconfig(), NodeRoles: roles})
	until(t, "all nodes are stored", func(s state.Snapshot) bool { return s.Len(model.KindNode) == 7 })
	for name, want := range map[string]string{"gw": "GATEWAY outside:eth1", "plain": "WORKER lan:eth1", "racked": "WORKER lan:eth1 san:eth2", "own": "GATEWAY outside:bond0",
		"both": "WORKER combined lan:eth1 outside:br0", "later": "GATEWAY lan:eth1 outside:br0", "dedicated": "GATEWAY lan:eth1 outside:br0"} {
		n := engine.db.Snapshot().Node(name)
		got := string(n.Type)
		if n.IsCombined() {
			got += " combined"
		}
		for _, p := range n.PhysIntfs {
			got += fmt.Sprintf(" %s:%s", p.Network, p.Intf)
		}
		if got != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
}

func TestInvalidNodeRolesAreRefusedWithFieldAndCause(t *testing.T) {
	for text, want := range map[string]string{
		`{gateway: a}`:                          "not a list",
		`[{node: [a]}]`:                         `unknown field "node"`,
		`[{}, {gateway: a}]`:                    `[1].gateway: uplinks has no interface for the physical network "a"`,
		`[{runVMs: true}]`:                      "[0].runVMs: has no effect without gateway",
		`[{uplinks: {a: ""}}]`:                  "[0].uplinks",
		`[{uplinks: {a: eth1, b: eth1}}]`:       "interface eth1 is in two physical networks",
		`[{nodeSelector: {"no spaces": here}}]`: "[0].nodeSelector",
	} {
		if _, err := ParseNodeRoles(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want %q", text, err, want)
		}
	}
}
