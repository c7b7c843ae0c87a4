package loadbalancer

import (
	"hash/fnv"
	"net/netip"

	"kvnet/handlers"
	"kvnet/handlers/internal/waitfor"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// ChecksName is the name of the handler of health checks.
const ChecksName = "health"

// NewChecks makes the handler of health checks. It has an owner for each member that is checked. What it
// sends to the controller is for package health.
func NewChecks() handlers.Handler {
	return handlers.Handler{Name: ChecksName, Each: []handlers.Each{handlers.ForFamilies(apart), handlers.ForMembers(check)}}
}

// Health checks come from the gateway address of the members' network, with the router's MAC
// (handlers/health). They enter the table that leads to VMs, and the answers are brought to the
// controller.

// CheckPorts are the source ports of checks, and the ids of their pings. No client that appears with
// the gateway address has such a port, so answers to a check are told from all others by it.
// That doesn't hold for pings, whose id no rule can match.
var CheckPorts = flow.PortMask{Value: 512, Mask: 0xfe00}

// Source is what a member is checked with.
type Source struct {
	Switch model.DPID // br-int of the router's gateway
	Router model.MAC
	IP     netip.Addr // the gateway address of the member's network

	Network string // the member's
}

// ProbeSource returns what a member of a balancer is checked with. If it can't be checked yet, missing
// says why.
func ProbeSource(db state.View, lb string, member netip.Addr) (s Source, missing *model.Problem) {
	db = viewOf(db, lb, member)
	f := frontOf(db, lb)
	if len(f.missing) != 0 {
		return s, f.missing[0]
	}
	p := portOf(db, f.network, member)
	switch {
	case len(f.returning()) == 0:
		return s, waitfor.Field(model.KindNetwork, f.network, "gatewayIp", "an IPv4 gatewayIp and cidr on network %s", f.network)
	case p == nil:
		return s, waitfor.Any(model.KindPort, "a port with address %s in network %s", member, f.network)
	case f.undelivered != nil:
		return s, f.undelivered
	}
	return Source{f.gateway.Integration, f.mac, f.gateIP, f.network}, f.delivery.Check(db, p)
}

// check is Lb-C: the answers of a member to checks come to the controller. Each member has a meter,
// so that one that floods the controller doesn't make others look dead.
func check(db state.View, lb string, ip netip.Addr, give handlers.Give) {
	m, ok := Checked(db, lb)
	s, missing := ProbeSource(db, lb, ip)
	if !ok || missing != nil {
		return // the balancer and its member say what they wait for
	}
	f := frontOf(db, lb)
	request := m
	m.EthDst, m.IPSrc, m.IPDst = s.Router, flow.Host(ip), flow.Host(s.IP)
	if m.IPProto == flow.ProtoICMP {
		m.ICMPType = flow.Uint8(icmpEchoReply)
	} else {
		m.TPSrc, m.TPDst = m.TPDst, m.TPSrc
	}
	length := uint16(checkLen)
	if ip.Is6() {
		length = checkLen6
	}
	answer := f.rule(flow.TableGwMembers, flow.PriorityLBCheck, m)
	answer.Goto = flow.TableGwMetered
	give(handlers.OwnerOf(ChecksName, lb, "member", ip.String()), flow.Set{Rules: append(pastLimits(db, s, ip, request, m), answer,
		f.rule(flow.TableGwMetered, flow.PriorityLBCheck, m, flow.Meter{ID: checkMeter(s.Network, ip)}, flow.Output{Port: flow.Controller, MaxLen: length}),
	)}, nil)
}

// Checks have allowances of their own beside a member's bandwidth limits, in kbit/s. What resembles a response of TCP
// reaches nobody but the leader. Pings and address resolution look like those of tenants, so they get little.
const (
	allowanceTCP   = 1000
	allowanceOther = 64
	// allowanceMeters is how many meters there are for each allowance and direction, from firstAllowance on.
	allowanceMeters, firstAllowance = 1 << 19, flow.MeterIDMin + 1<<21
)

// pastLimits returns the rules that keep a member's load from failing its checks, and its resolution of their source.
func pastLimits(db state.View, s Source, ip netip.Addr, request, response flow.Match) (rules []flow.Rule) {
	p := portOf(db, s.Network, ip)
	rates := handlers.RatesOf(db, p)
	if rates == (model.Rates{}) {
		return nil
	}
	request.IPSrc, request.IPDst, request.Fragment, response.Fragment = flow.Host(s.IP), flow.Host(ip), flow.FragmentNo, flow.FragmentNo
	if request.IPProto == flow.ProtoICMP {
		request.ICMPType = flow.Uint8(icmpEchoRequest)
	}
	solicitation := flow.Match{EthType: flow.EthTypeARP, ARPOp: flow.ARPRequest, ARPTPA: flow.Host(s.IP)}
	advertisement := flow.Match{EthType: flow.EthTypeARP, ARPOp: flow.ARPReply, ARPSPA: flow.Host(s.IP)}
	if ip.Is6() {
		solicitation, advertisement = handlers.ICMPv6(flow.NeighbourSolicitation), handlers.ICMPv6(flow.NeighbourAdvertisement)
		solicitation.NDTarget, advertisement.NDTarget = flow.Host(s.IP), flow.Host(s.IP)
	}
	add := func(table uint8, limit model.Kbps, first uint32, matches ...flow.Match) {
		for _, m := range matches {
			meter := flow.Meter{ID: first + hashOf(p.Key())%allowanceMeters, Kbps: allowanceOther}
			if m.IPProto == flow.ProtoTCP {
				meter.ID, meter.Kbps = meter.ID+allowanceMeters, allowanceTCP
			}
			if limit != 0 {
				m = handlers.SubjectOf(p.MAC).Match(m)
				rules = append(rules, flow.Rule{Table: table, Priority: flow.PriorityException, Match: m, Actions: []flow.Action{meter}})
			}
		}
	}
	add(flow.TableIngressLimit, rates.Ingress, firstAllowance, request, advertisement)
	add(flow.TableEgressLimit, rates.Egress, firstAllowance+2*allowanceMeters, response, solicitation)
	var all []flow.Rule
	for _, sw := range handlers.BridgesOf(db, p) {
		all = append(all, handlers.On(sw, rules...)...)
	}
	return all
}

const (
	icmpEchoReply = 0
	checkLen      = 1024 // more than an answer has: checks ask for short packets
	checkLen6     = 1400 // likewise, for IPv6's smallest MTU
	checkMeters   = 1 << 14
)

// checkMeter is the meter of a member. Its number follows from the member; it does no harm if two
// have the same.
func checkMeter(network string, ip netip.Addr) uint32 {
	return flow.MeterIDMin + checkMeters + hashOf(network+"/"+ip.String())%checkMeters // those of routers are below
}

func hashOf(text string) uint32 {
	h := fnv.New32a()
	h.Write([]byte(text))
	return h.Sum32()
}

// Checked matches the checks of a balancer's members, but for the addresses. ok is false if they are
// not checked.
func Checked(db state.View, lb string) (m flow.Match, ok bool) {
	m = checks.Of(db, lb)
	return m, m != flow.Match{}
}

var checks = state.NewFamilyFact(func(db state.View, name string) (m flow.Match) {
	lb := db.LoadBalancer(name)
	if lb == nil || lb.HealthCheck == nil {
		return m
	}
	m.EthType, m.IPProto = flow.EthTypeIPv4, flow.ProtoICMP
	if h := lb.Checks(); h.Type != model.CheckPing {
		m.IPProto, m.TPSrc, m.TPDst = flow.ProtoTCP, CheckPorts, flow.ExactPort(uint16(*h.Port))
	}
	return m
})

// apart is Lb-H3: a client that would appear to members with the gateway address and a port of checks
// gets another port. Otherwise it could pass for a check, which security groups let in.
func apart(db state.View, lb *model.LoadBalancer, give handlers.Give) {
	f := frontOf(db, lb.Name)
	if lb.HealthCheck == nil || len(f.missing) != 0 || len(f.returning()) == 0 {
		return
	}
	r := f.returning()[0] // Lb-H1
	r.Priority, r.Match.IPProto, r.Match.TPSrc = flow.PriorityLBHairpinPort, flow.ProtoTCP, CheckPorts
	clone, _ := r.Actions[0].(flow.Clone)
	for i, a := range clone {
		if ct, ok := a.(flow.CT); ok {
			ct.NAT.PortMin, ct.NAT.PortMax = 1024, 65535
			clone[i] = ct
		}
	}
	r.Actions = []flow.Action{clone}
	give(handlers.OwnerOf(ChecksName, lb.Name), flow.Set{Rules: []flow.Rule{r}}, nil)
}

// SourceOf is like ProbeSource, with a message.
//
// Deprecated: use ProbeSource.
func SourceOf(db state.View, lb string, member netip.Addr) (s Source, missing handlers.Waiting) {
	s, p := ProbeSource(db, lb, member)
	if p != nil {
		missing = handlers.Waiting(p.Message)
	}
	return s, missing
}
