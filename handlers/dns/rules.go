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
	"kvnet/internal/localdns"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// Name is the name of the handler.
const Name = "dns"

// Port is the UDP port of DNS.
const Port = 53

// AgentID is the id that an agent's OpenFlow connections choose.
const AgentID = 7

// Values of handlers.RegDNS. None is 1, which would count as handlers.RegUnbound later on.
const (
	heldByAgent  = 2
	heldByLeader = 3
	heldMask     = ^uint32(1)
	// returned marks a query that the holder has not answered.
	returned = 4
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

func lease(priority uint16, holder uint64) flow.Lease {
	set := flow.Load{Field: handlers.Field(handlers.RegDNS), Value: holder}
	return flow.Lease{Table: flow.TableDNSLease, Priority: priority, Set: set, Timeout: leaseSeconds}
}

// New makes the handler. It has owners for the networks with a dnsDomain, their ports and their workers.
func New() handlers.Handler {
	return handlers.Handler{Name: Name, Each: []handlers.Each{handlers.For(node), handlers.ForFamilies(network), handlers.For(port)}}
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
func network(db state.View, n *model.Network, give handlers.Give) {
	if !hasNames(db, n.ID) {
		return
	}
	var rules []flow.Rule
	lookUp := []flow.Action{flow.Resubmit{Table: flow.TableDNSLease}, flow.Resubmit{Table: flow.TableDNSMeter}}
	for _, s := range handlers.SwitchesOf(db, n.ID) {
		segment, missing := handlers.SegmentOn(db, s.Worker, n.ID)
		for _, server := range ServersOf(db, n.ID) {
			if missing != nil || !db.Family().Has(server) {
				continue
			}
			m := flow.Match{
				Registers: segment.Exactly().And(handlers.RegDNS, 0, ^uint32(0)),
				EthType:   flow.EthTypeIPv4, IPProto: flow.ProtoUDP, IPDst: flow.Host(server), TPDst: flow.ExactPort(Port),
			}
			rules = append(rules, flow.Rule{
				Switch: s.DPID, Table: flow.TableServices, Priority: flow.PrioritySpecific, Match: m, Actions: lookUp, Goto: flow.TableDNSDispatch,
			})
		}
	}
	give(handlers.OwnerOf(Name, "network", n.ID), flow.Set{Rules: rules}, nil)
}

// port limits the queries of a VM, and tells the holder which names the VM sees. A query that meets no such rule passes
// on: FLAT networks without a dnsDomain may share the segment, and a restarted switch may have lost its metered rules.
func port(db state.View, p *model.Port, give handlers.Give) {
	if !hasNames(db, p.NetworkID) {
		return
	}
	var rules []flow.Rule
	attachments, _ := handlers.Attachments(db, p)
	for _, a := range attachments {
		rules = append(rules, flow.Rule{
			Switch: a.DPID, Table: flow.TableDNSMeter, Priority: flow.PrioritySpecific,
			Match: handlers.SubjectOf(p.MAC).Match(flow.Match{Registers: flow.Registers{}.And(handlers.RegDNS, heldByAgent, heldMask)}),
			Actions: []flow.Action{
				flow.Meter{ID: handlers.DNSMeterOf(db, p, a.Worker)},
				flow.SetIP{Field: flow.FieldAddress, IP: netip.AddrFrom16(localdns.ZoneOf(p.NetworkID))},
				handlers.Load(handlers.RegDNSMetered, 1),
			},
		})
	}
	give(handlers.OwnerOf(Name, "port", p.Key()), flow.Set{Rules: rules}, nil)
}

// node sends queries to the holder of a lease.
func node(db state.View, n *model.Node, give handlers.Give) {
	to := func(holder uint32, action flow.Action) flow.Rule {
		m := flow.Match{Registers: flow.Register(handlers.RegDNSMetered, 1).And(handlers.RegDNS, holder, ^uint32(0))}
		return flow.Rule{Table: flow.TableDNSDispatch, Priority: flow.PrioritySpecific, Match: m, Actions: []flow.Action{action}}
	}
	const wholeFrame = 0xffff
	var rules []flow.Rule
	for _, s := range switchesOn(db, n.Hostname) {
		rules = handlers.AppendOn(rules, s.DPID,
			to(heldByAgent, flow.ToControllerID{ID: AgentID}),
			to(heldByLeader, flow.Output{Port: flow.Controller, MaxLen: wholeFrame}),
			flow.Rule{Table: flow.TableDNSDispatch, Goto: flow.TableEgress})
	}
	if len(rules) > 0 {
		give(handlers.OwnerOf(Name, "node", n.Hostname), flow.Set{Rules: rules}, nil)
	}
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
