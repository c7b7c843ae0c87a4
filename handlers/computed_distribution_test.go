package handlers_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"kvnet/handlers/all"
	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

// distributedState has r1 on gw1, and a VM with a floating IP on each of some combined nodes, from w1 on.
func distributedState(t *testing.T, nodes int) *handlertest.Lab {
	l := handlertest.NewSharing(t, all.Handlers()...)
	external := handlertest.Network(model.NetworkFLAT, "ext-net", "", "172.16.0.0/24")
	external.BlockedPrefixes = routedBy["r2"]
	l.Put(handlertest.Node(model.NodeGateway, "gw1", 1), handlertest.Node(model.NodeGateway, "gw2", 2),
		external, handlertest.Network(model.NetworkVXLAN, "net1", "1000", "10.10.0.0/24"), handlertest.Router("r1", "net1"))
	l.Complete("r1", "gw1", 1)
	l.Distribute()
	for i := 1; i <= nodes; i++ {
		l.AddCombined(fmt.Sprint("w", i), byte(i))
		l.AddFloatingIP(fmt.Sprint("f", i), fmt.Sprint("172.16.0.", 150+i), handlertest.Port(byte(i), "net1", fmt.Sprint("10.10.0.", 10+i), fmt.Sprintf("c%x", i)))
	}
	return l
}

// ofFloatingIPs selects the owners of the handlers that translate floating IPs.
func ofFloatingIPs(owners []flow.Owner) []flow.Owner {
	return slices.DeleteFunc(owners, func(o flow.Owner) bool {
		handler, _, _ := strings.Cut(string(o), "/")
		return !slices.Contains([]string{"external", "icmp", "fip"}, handler)
	})
}

func TestAMigrationComputesNoFloatingIPOrRouterOnOtherNodes(t *testing.T) {
	l := distributedState(t, 5)
	target := l.AddCombined("w9", 9)
	got := ofFloatingIPs(l.Computes(func() {
		l.EditStatus("fa:16:3e:00:00:01", func(st *model.PortStatus) { st.Targets = []model.Plug{{DeviceID: target.IntegrationBridge}} })
	}))
	if want := []flow.Owner{"external/fip/f1", "external/router/r1/node/w9", "fip/f1", "icmp/r1/node/w9"}; !slices.Equal(got, want) {
		t.Errorf("it computes %q, want %q", got, want)
	}
}

func TestTheRulesOfAVMsNodeNeedNoGateway(t *testing.T) {
	l := distributedState(t, 2)
	node := l.DB.Snapshot().Node("w1")
	rulesOnNode := func() (rules []string) {
		desired.Compute(l.DB.Snapshot().View, func(o flow.Owner, set flow.Set) {
			if o == "fip/f1" && len(set.Problems) > 0 {
				t.Errorf("the floating IP waits for %v", set.Problems)
			}
			for _, r := range set.Rules {
				// The SNAT address is a neighbour only while a gateway has it.
				if len(ofFloatingIPs([]flow.Owner{o})) > 0 && o != "external/router/r1" && (r.Switch == node.GatewayDPID() || r.Switch == node.TunnelDPID()) {
					rules = append(rules, r.String())
				}
			}
		}, all.Handlers()...)
		return slices.Sorted(slices.Values(rules))
	}
	before := rulesOnNode()
	for _, gateway := range []string{"gw2", ""} {
		computed := ofFloatingIPs(l.Computes(func() { l.Complete("r1", gateway, 1) }))
		if slices.ContainsFunc(computed, func(o flow.Owner) bool { return strings.Contains(string(o), "/node/") }) {
			t.Errorf("the move to %q computes %q", gateway, computed)
		}
		if after := rulesOnNode(); len(after) == 0 || !slices.Equal(before, after) {
			t.Errorf("with the gateway %q the node has\n%s\ninstead of\n%s", gateway, strings.Join(after, "\n"), strings.Join(before, "\n"))
		}
	}
}

func TestTheDumpsOfADistributedFloatingIPAreWhatTheHandlersCompute(t *testing.T) {
	db := distributedState(t, 1).DB.Snapshot().View
	var dumps []string
	for _, h := range all.Handlers() {
		if len(ofFloatingIPs([]flow.Owner{flow.Owner(h.Name)})) > 0 {
			dumps = append(dumps, dump(t, db, h))
		}
	}
	compareDump(t, "distributed-floating-ip", strings.Join(dumps, "\n"))
}
