package handlers

import (
	"maps"
	"slices"

	"kvnet/handlers/internal/reg"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// Switch is a bridge that VMs attach to: a worker's br-int, or a tenant bridge.
type Switch struct {
	DPID         model.DPID
	Worker, Name string
	// Tenant is the one segment of a tenant bridge, and 0 for br-int.
	Tenant uint32
	// Learning says that Open vSwitch's NORMAL action delivers frames, because explicit output would cut
	// VMs off: kvnet doesn't know the bridge's interfaces, or VMs may use any MAC and VLAN.
	Learning bool
	// UnnamedUplinks says that any interface of a learning br-int may lead to a physical network.
	UnnamedUplinks bool
}

type bridgeOnNode struct{ hostname, name string }

// tenantOnNode names a bridge by its tunnel segment id; 0: br-int.
type tenantOnNode struct {
	hostname string
	segment  uint32
}

var switches = state.NewFact(func(db state.View, k tenantOnNode) Switch {
	n := db.Node(k.hostname)
	if n == nil {
		return Switch{}
	}
	known := InterfacesKnown(db, k.hostname)
	if k.segment != 0 {
		return Switch{DPID: model.TenantDPID(k.hostname, k.segment), Worker: k.hostname, Name: model.TenantBridge(k.segment), Tenant: k.segment, Learning: !known}
	}
	s := Switch{DPID: n.IntegrationDPID(), Worker: k.hostname, Name: model.BridgeIntegration, Learning: !known}
	handMade := len(n.PhysIntfs) == 0 && slices.ContainsFunc(UnboundInterfacesOf(db, s), model.UnboundInterface.Anonymous)
	// Interfaces of the CNI plugin have no tag by which NORMAL could tell their network.
	if known && (handMade || !db.Policy().Guarded()) && !pluginInterfaces.Of(db, k.hostname) {
		// NORMAL would flood provider networks to the VMs of tunnel networks.
		s.Learning = !slices.ContainsFunc(NetworksOn(db, k.hostname), func(id string) bool {
			return TunnelOf(db, id) != Tunnel{} && slices.Contains(bridgesInUse.Of(db, networkOnNode{id, k.hostname}), 0)
		})
	}
	s.UnnamedUplinks = s.Learning && len(n.PhysIntfs) == 0
	return s
})

// InterfacesKnown reports whether kvnet knows all interfaces of a node from its OVSDB.
func InterfacesKnown(db state.View, hostname string) bool { return interfacesKnown.Of(db, hostname) }

var interfacesKnown = state.NewFact(func(db state.View, hostname string) bool {
	st := db.NodeStatus(hostname)
	return st != nil && st.InterfacesKnown
})

var pluginInterfaces = state.NewFact(func(db state.View, hostname string) bool {
	st := db.NodeStatus(hostname)
	return st != nil && st.PluginInterfaces
})

// UnboundInterfacesOf returns the interfaces of a bridge on which ports are recognised by their MAC.
// An interface with attached-mac says whose it is, and so counts only where VMs need no port.
func UnboundInterfacesOf(db state.View, s Switch) []model.UnboundInterface {
	return unboundInterfaces.Of(db, bridgeOnNode{s.Worker, s.Name})
}

var unboundInterfaces = state.NewFact(func(db state.View, k bridgeOnNode) (out []model.UnboundInterface) {
	if st := db.NodeStatus(k.hostname); st != nil {
		for _, i := range st.Unbound {
			if i.Bridge == k.name && (!i.HasMAC || !db.Policy().Enforced()) {
				out = append(out, i)
			}
		}
	}
	return out
})

// HasUnboundInterfaces reports whether UnboundInterfacesOf returns any.
func HasUnboundInterfaces(db state.View, s Switch) bool {
	return hasUnbound.Of(db, bridgeOnNode{s.Worker, s.Name})
}

var hasUnbound = state.NewFact(func(db state.View, k bridgeOnNode) bool { return len(unboundInterfaces.Of(db, k)) > 0 })

// FallbackSwitches returns br-int of every worker where an unbound port may be.
func FallbackSwitches(db state.View) []Switch { return fallbackSwitches.Of(db, struct{}{}) }

var fallbackSwitches = state.NewFact(func(db state.View, _ struct{}) (out []Switch) {
	for _, w := range workers.Of(db, struct{}{}) {
		if takesUnbound(db, w.hostname) {
			out = append(out, switches.Of(db, tenantOnNode{w.hostname, 0}))
		}
	}
	return out
})

func takesUnbound(db state.View, hostname string) bool {
	n := db.Node(hostname)
	return n != nil && n.RunsVMs() && n.IntegrationDPID() != 0 &&
		(!InterfacesKnown(db, hostname) || hasUnbound.Of(db, bridgeOnNode{hostname, model.BridgeIntegration}))
}

// SwitchesOn returns the bridges of a node that have rules for VMs: br-int of a worker, and every
// bridge with a port. In the IPv6 view they are only those with a port of a dual-stack network.
func SwitchesOn(db state.View, hostname string) []Switch { return switchesOn.Of(db, hostname) }

var switchesOn = state.NewFamilyFact(func(db state.View, hostname string) (out []Switch) {
	n := db.Node(hostname)
	if n == nil || !hasTenantBridges(n) || n.IntegrationDPID() == 0 {
		return nil
	}
	segments := map[uint32]bool{}
	if n.RunsVMs() && db.Family() == model.IPv4 {
		segments[0] = true
	}
	for _, id := range NetworksOn(db, hostname) {
		if db.Family() == model.IPv6 && !db.Addressing6(id).Prefix.IsValid() {
			continue
		}
		for _, segment := range bridgesInUse.Of(db, networkOnNode{id, hostname}) {
			segments[segment] = true
		}
	}
	for _, segment := range slices.Sorted(maps.Keys(segments)) {
		out = append(out, switches.Of(db, tenantOnNode{hostname, segment}))
	}
	return out
})

// SwitchesOf returns the bridges with a port of a network, by worker. A migration target counts, so
// that the rules are there before the VM.
func SwitchesOf(db state.View, network string) []Switch { return switchesOf.Of(db, network) }

var switchesOf = state.NewFact(func(db state.View, network string) (out []Switch) {
	for _, w := range possibleWorkers.Of(db, network) {
		for _, segment := range bridgesInUse.Of(db, networkOnNode{network, w.hostname}) {
			out = append(out, switches.Of(db, tenantOnNode{w.hostname, segment}))
		}
	}
	return out
})

// NormalOutput returns the rules by which a learning bridge delivers to a port. On a tenant bridge NORMAL
// must learn nothing from br-tun: that would be wrong after a migration.
func NormalOutput(s Switch) []flow.Rule {
	normal := flow.Output{Port: flow.Normal}
	rules := []flow.Rule{{Table: flow.TableOutput, Actions: []flow.Action{normal}}}
	if s.Tenant == 0 {
		return rules
	}
	return append(rules, flow.Rule{
		Table: flow.TableOutput, Priority: flow.PriorityFallback, Match: flow.Match{Registers: reg.FromElsewhere.Match()},
		Actions: []flow.Action{flow.FromNowhere, normal},
	})
}
