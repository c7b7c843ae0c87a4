package guard

import (
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

const name = "guard"

// New makes the handler. It has owners for the bridges of each worker, and for each port.
func New() handlers.Handler {
	return handlers.Handler{Name: name, Each: []handlers.Each{handlers.For(node), handlers.For(network), handlers.For(port)}}
}

// policy says whether VMs are guarded, and whether one without a port object may speak.
type policy struct{ on, closed bool }

var policies = state.NewFact(func(db state.View, _ struct{}) policy {
	p := db.Policy()
	return policy{p.Guarded(), p.Closed()}
})

// node computes what the br-int of a worker needs besides the rules for its VMs. Where the
// node doesn't name its physical networks, nobody knows which port leads there, so what
// comes from an unknown MAC passes.
func node(db state.View, n *model.Node, give handlers.Give) {
	p := policies.Of(db, struct{}{})
	if !p.on || n.Type != model.NodeWorker || n.IntegrationDPID() == 0 || len(n.PhysIntfs) == 0 {
		return
	}
	var uplinks []string
	for _, i := range n.PhysIntfs {
		uplinks = append(uplinks, model.PatchPort(i.Network))
	}
	give(handlers.OwnerOf(name, "node", n.Hostname), flow.Set{Rules: bridge(n.IntegrationDPID(), flow.TableVTapInbound, p, uplinks...)}, nil)
}

// network computes the same for the bridges of a tunnel network.
func network(db state.View, n *model.Network, give handlers.Give) {
	p := policies.Of(db, struct{}{})
	t := handlers.TunnelOf(db, n.ID)
	if !p.on || t == (handlers.Tunnel{}) || t.Missing != "" {
		return
	}
	var set flow.Set
	for _, b := range handlers.TenantBridges(db, n.ID) {
		set.Rules = append(set.Rules, bridge(b.DPID, flow.TableTenantDHCP, p, model.TenantPatchPort(t.Segment))...)
	}
	give(handlers.OwnerOf(name, "network", n.ID), set, nil)
}

// bridge lets pass what comes from uplinks, and drops what comes from elsewhere and from no
// known MAC. next is the bridge's second table.
func bridge(b model.DPID, next uint8, p policy, uplinks ...string) (rules []flow.Rule) {
	for _, u := range uplinks {
		rules = append(rules, flow.Rule{Priority: flow.PriorityGuardUplink, Match: flow.Match{InPort: flow.NamedPort(u)}, Goto: next})
	}
	if !p.closed {
		rules = append(rules, flow.Rule{Priority: flow.PriorityUnknownPass, Match: flow.Match{VLAN: flow.NoVLAN}, Goto: next})
	}
	rules = append(rules, flow.Rule{Priority: flow.PriorityUnknown})
	for i := range rules {
		rules[i].Switch, rules[i].Table = b, flow.TableStatInbound
	}
	return rules
}

// port computes what the VM of a port may send.
func port(db state.View, p *model.Port, give handlers.Give) {
	if !policies.Of(db, struct{}{}).on || p.MAC.IsMulticast() {
		return
	}
	if w := handlers.LacksMAC(db, p); w != "" {
		give(handlers.OwnerOf(name, "port", p.Key()), flow.Set{}, []handlers.Waiting{w})
		return
	}
	next := flow.TableVTapInbound
	if handlers.TunnelOf(db, p.NetworkID) != (handlers.Tunnel{}) {
		next = flow.TableTenantDHCP
	}
	var set flow.Set
	for _, b := range handlers.BridgesOf(db, p) {
		for _, r := range own(p, next) {
			r.Switch, r.Table, r.Match.EthSrc = b, flow.TableStatInbound, p.MAC
			set.Rules = append(set.Rules, r)
		}
	}
	give(handlers.OwnerOf(name, "port", p.Key()), set, nil)
}

// unset is the sender address of ARP probes.
var unset = netip.MustParsePrefix("0.0.0.0/32")

// own are the rules for frames with the MAC of a VM.
func own(p *model.Port, next uint8) (rules []flow.Rule) {
	allow := func(m flow.Match) {
		m.VLAN = flow.NoVLAN
		if !slices.ContainsFunc(rules, func(r flow.Rule) bool { return r.Match == m }) {
			rules = append(rules, flow.Rule{Priority: flow.PriorityGuardAddress, Match: m, Goto: next})
		}
	}
	deny := func(ethType uint16) {
		rules = append(rules, flow.Rule{Priority: flow.PriorityGuardOther, Match: flow.Match{EthType: ethType}})
	}
	arpFrom := func(a netip.Prefix) flow.Match { return flow.Match{EthType: flow.EthTypeARP, ARPSHA: p.MAC, ARPSPA: a} }
	var anyAddress netip.Prefix
	deny(flow.EthTypeARP)
	if p.IP.IsValid() {
		deny(flow.EthTypeIPv4)
		for _, a := range p.Addresses() {
			if a.Bits() == 0 {
				a = anyAddress
			}
			allow(flow.Match{EthType: flow.EthTypeIPv4, IPSrc: a})
			allow(arpFrom(a))
		}
		allow(arpFrom(unset))
		// From any address, so that the renewal of a former one gets a NAK. Only the controller receives these.
		allow(handlers.DHCPRequests(0).Match)
	} else {
		allow(arpFrom(anyAddress))
	}
	return append(rules,
		flow.Rule{Priority: flow.PriorityGuardMAC, Match: flow.Match{VLAN: flow.NoVLAN}, Goto: next},
		flow.Rule{Priority: flow.PriorityGuardTag})
}
