package adopt

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
)

// RemovedRule is a reconcile.RemovedRule.
type RemovedRule struct{ Rule, Unsupported string }

// removedRule describes a rule that goes.
func removedRule(f *openflow.FlowEntry) RemovedRule {
	r := RemovedRule{Unsupported: unsupported(f.Table, f.Priority)}
	if f.DecodeErr != nil {
		r.Rule = fmt.Sprintf("table=%d,priority=%d,cookie=0x%016x (kvnet can't read the rest)", f.Table, f.Priority, f.Cookie)
		return r
	}
	shown := f.Rule
	shown.Switch = 0
	r.Rule = shown.String()
	if f.Table == 0 && onlyToController(shown) {
		r.Unsupported = "" // ONOS's own search for switches and hosts
	}
	return r
}

func onlyToController(r flow.Rule) bool {
	if len(r.Actions) != 1 || r.Goto != 0 {
		return false
	}
	out, ok := r.Actions[0].(flow.Output)
	return ok && out.Port == flow.Controller
}

// priorityFloatingTunnel is a priority of ONOS for rules that kvnet has with another one:
// PRIORITY_FLOATING_GATEWAY_TUN_BRIDGE_RULE.
const priorityFloatingTunnel uint16 = 32000

// place is where a kind of rules stands.
type place struct {
	table    uint8
	priority uint16
}

// supportedPlaces are those of rules of ONOS for which kvnet has a handler. Rules of
// priority 0 only lead from one table to the next.
var supportedPlaces = map[place]bool{
	{flow.TableStatInbound, flow.PriorityLow}:               true, // physical bridge
	{flow.TableTunnelDefault, flow.PriorityLBTunnel}:        true,
	{flow.TableTunnelDefault, flow.PriorityInternalRouting}: true,
	{flow.TableTunnelDefault, flow.PriorityTunnel}:          true,
	{flow.TableTunnelDefault, flow.PriorityForwarding}:      true, // from a gateway to a VM, and back
	{flow.TableGwEntry, flow.PriorityICMP}:                  true,
	{flow.TableGwEntry, flow.PriorityLB}:                    true,
	{flow.TableGwEntry, flow.PriorityInternalRouting}:       true, // ARP, too
	{flow.TableGwEntry, flow.PriorityFloatingUpstream}:      true,
	{flow.TableGwEntry, flow.PriorityFloatingDownstream}:    true,
	{flow.TableTunnelDefault, priorityFloatingTunnel}:       true,
	{flow.TableGwEntry, flow.PriorityStatefulSNAT}:          true,
	{flow.TableGwDrop, flow.PriorityLB}:                     true,
	{flow.TableGwDrop, flow.PriorityStatefulSNAT}:           true,
	{flow.TableDHCP, flow.PriorityDHCP}:                     true,
	{flow.TableARP, flow.PriorityARPDefault}:                true,
	{flow.TableARP, flow.PriorityForwarding}:                true, // from a physical network to ACL_INGRESS_TABLE
	{flow.TableForwarding, flow.PriorityLow}:                true,
	{flow.TableTenantARP, flow.PriorityARPGateway}:          true,
	{flow.TableTenantARP, flow.PriorityARPDefault}:          true,
	{flow.TableTenantICMP, flow.PriorityICMP}:               true,
	{flow.TableTenantICMP, flow.PriorityIPIngress}:          true,
	{flow.TableTenantICMP, flow.PriorityIPEgress}:           true,
	{flow.TableTenantForwarding, flow.PriorityForwarding}:   true,
}

// unsupported names what a rule of ONOS is for, if kvnet has no handler for that.
func unsupported(table uint8, priority uint16) string {
	switch table {
	case flow.TableACLEgress, flow.TableACLRecirc, flow.TableACLIngress, flow.TableACLConntrack:
		return ""
	}
	if priority == 0 || supportedPlaces[place{table, priority}] {
		return ""
	}
	return "an unknown purpose"
}

// checkSupported refuses to remove rules for which kvnet has no handler.
func checkSupported(removed []RemovedRule) error {
	n := map[string]int{}
	for _, r := range removed {
		if r.Unsupported != "" {
			n[r.Unsupported]++
		}
	}
	if len(n) == 0 {
		return nil
	}
	var kinds []string
	for _, k := range slices.SortedFunc(maps.Keys(n), func(a, b string) int { return cmp.Or(n[b]-n[a], cmp.Compare(a, b)) }) {
		kinds = append(kinds, fmt.Sprintf("%s (%d)", k, n[k]))
	}
	return fmt.Errorf("nothing is changed: rules for unsupported features would be removed: %s; --remove-unsupported removes them, which disables those features", strings.Join(kinds, ", "))
}
