// Package dns sends the DNS queries of VMs to whoever answers local names on their bridge: the node's agent, or else the leader.
//
//	15 a query to one of the network's servers ─▸ 18 who holds a lease? ─▸ 253 the port's meter ─▸ 19 to the holder
//
// The holder responds, or returns the query to the pipeline. Without a lease, table 19 passes it on at once, so other names
// depend on a holder only until its lease expires.
package dns

import (
	"net/netip"
	"time"

	"kvnet/handlers"
	"kvnet/handlers/dns/localdns"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/handlers/internal/shared"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

// Name is the name of the handler.
const Name = "dns"

// Port is the UDP port of DNS.
const Port = 53

// AgentID is the id that an agent's OpenFlow connections choose.
const AgentID = 7

// Values of reg.DNS. None is 1, which would count as reg.ToUnbound later on.
var (
	notLookedUp  = reg.DNS.Is(0)
	heldByAgent  = reg.DNS.Is(2)
	heldByLeader = reg.DNS.Is(3)
	heldByEither = reg.DNS.Bits(2, ^uint32(1))
	// returned marks a query that the holder has not answered.
	returned = reg.DNS.Is(4)
)

// The switch ends a lease up to half a second after its timeout. RenewInterval lets one renewal be lost.
const (
	leaseSeconds  = 2
	RenewInterval = 700 * time.Millisecond
)

// The leases. An agent that has lost the servers may have outdated names, so it yields to a leader.
var (
	AgentLease      = lease(3, heldByAgent)
	leaderLease     = lease(2, heldByLeader)
	StaleAgentLease = lease(1, heldByAgent)
)

func lease(priority uint16, holder reg.Value) flow.Lease {
	return flow.Lease{Table: flow.TableDNSLease, Priority: priority, Set: holder.Load(), Timeout: leaseSeconds}
}

// New makes the handler. It has owners for the networks with a dnsDomain, their ports and their workers.
func New() desired.Handler {
	return desired.Handler{Name: Name, Each: []desired.Each{rule.For(node), rule.ForFamilies(network), rule.For(port)}}
}

// hasNames reports whether a network has a dnsDomain.
func hasNames(db state.View, network string) bool {
	n := handlers.NetworkOf(db.In(model.IPv4), network)
	return n != nil && n.DNSDomain != ""
}

// ServersOf returns the DNS servers to which a network's VMs may send queries for local names.
func ServersOf(db state.View, network string) []netip.Addr { return servers.Of(db, network) }

var servers = state.NewFact(func(db state.View, network string) []netip.Addr {
	if st := db.NetworkStatus(network); st != nil && st.DNS != nil {
		return st.DNS.Servers
	}
	return nil
})

// network recognises the queries of its VMs.
func network(db state.View, n *model.Network, out *rule.Output) {
	if !hasNames(db, n.ID) {
		return
	}
	set := out.Owner(db, Name, "network", n.ID)
	lookUp := []flow.Action{act.Resubmit(flow.TableDNSLease), act.Resubmit(flow.TableDNSMeter)}
	for _, s := range handlers.SwitchesOf(db, n.ID) {
		segment, missing := handlers.SegmentOn(db, s.Worker, n.ID)
		for _, server := range ServersOf(db, n.ID) {
			if missing != nil || !db.Family().Has(server) {
				continue
			}
			queries := set.On(s.DPID).Registers(segment.Exactly()).UDP().ToIP(server).ToPorts(flow.ExactPort(Port))
			queries.In(flow.TableServices, flow.PrioritySpecific).If(notLookedUp).After(lookUp...).Goto(flow.TableDNSDispatch)
		}
	}
}

// port limits the queries of a VM, and tells the holder which names the VM sees. A query that meets no such rule passes
// on: FLAT networks without a dnsDomain may share the segment, and a restarted switch may have lost its metered rules.
func port(db state.View, p *model.Port, out *rule.Output) {
	if !hasNames(db, p.NetworkID) {
		return
	}
	set := out.Owner(db, Name, "port", p.Key())
	attachments, _ := handlers.Attachments(db, p)
	for _, a := range attachments {
		meter := flow.Meter{ID: handlers.DNSMeterOf(db, p, a.Worker)}
		zone := flow.SetIP{Field: flow.FieldAddress, IP: netip.AddrFrom16(localdns.ZoneOf(p.NetworkID))}
		sent := set.On(a.DPID).About(p.MAC)
		sent.In(flow.TableDNSMeter, flow.PrioritySpecific).If(heldByEither).Do(meter, zone, reg.DNSMetered.Load())
	}
}

// node sends queries to the holder of a lease.
func node(db state.View, n *model.Node, out *rule.Output) {
	switches := shared.DPIDs(switchesOn(db, n.Hostname))
	if len(switches) == 0 {
		return
	}
	set := out.Owner(db, Name, "node", n.Hostname)
	set.Rules = make([]flow.Rule, 0, 3*len(switches))
	bridges := set.On(switches...)
	metered := bridges.In(flow.TableDNSDispatch, flow.PrioritySpecific).If(reg.DNSMetered)
	metered.If(heldByAgent).Do(flow.ToControllerID{ID: AgentID})
	metered.If(heldByLeader).Do(act.ToLeader)
	bridges.In(flow.TableDNSDispatch, 0).Goto(flow.TableEgress)
}

// switchesOn returns the bridges of a node with a port that has local names.
func switchesOn(db state.View, hostname string) (out []handlers.Switch) {
	inUse := map[uint32]bool{}
	for _, id := range handlers.NetworksOn(db, hostname) {
		if hasNames(db, id) {
			for _, tenant := range handlers.BridgesInUse(db, hostname, id) {
				inUse[tenant] = true
			}
		}
	}
	if len(inUse) == 0 {
		return nil
	}
	for _, s := range handlers.SwitchesOn(db, hostname) {
		if inUse[s.Tenant] {
			out = append(out, s)
		}
	}
	return out
}
