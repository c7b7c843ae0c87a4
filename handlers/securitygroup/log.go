package securitygroup

import (
	"hash/crc32"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/connlog"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// Each rule that decides for a logged port is repeated one priority higher, with a copy to the agent. These rules have their
// own owner, so traffic does not depend on them.

// verdicts is a set of connlog.Verdict, as in reg.LogVerdict.
type verdicts uint32

const (
	logsAllowed verdicts = 1 << iota
	logsDenied
	logsAudited
	logsAll = logsAllowed | logsDenied | logsAudited
)

var (
	verdictBits    = map[connlog.Verdict]verdicts{connlog.Allow: logsAllowed, connlog.Deny: logsDenied, connlog.Audit: logsAudited}
	verdictsOfMode = map[model.LogMode]verdicts{model.LogDenied: logsDenied, model.LogAll: logsAll}
)

// Numbers in reg.LogList, besides the ids of firewall lists.
const (
	numberOfNoRule = 0
	numberOfGroups = 1 << 31 // set in the id of a list, so that no group can pass for a policy
)

func verdictsOfGroup(g *model.SecurityGroup) verdicts {
	switch {
	case g == nil:
		return 0
	case g.Audit:
		return verdictsOfMode[g.Log] | logsAudited
	}
	return verdictsOfMode[g.Log]
}

var groupLogs = state.NewFact(func(db state.View, id string) verdicts { return verdictsOfGroup(db.SecurityGroup(id)) })

// policyLogs has the policies that log, by name.
var policyLogs = state.NewFact(func(db state.View, _ struct{}) map[string]verdicts {
	out := map[string]verdicts{}
	for p := range db.FirewallPolicies() {
		if p.Log != model.LogNone {
			out[p.Name] = verdictsOfMode[p.Log]
		}
	}
	return out
})

// anythingLogs spares a cluster without a log the search for logged ports.
var anythingLogs = state.NewFact(func(db state.View, _ struct{}) bool {
	return db.AnySecurityGroupLogs() || len(policyLogs.Of(db, struct{}{})) > 0
})

// logsOf returns what is logged for a port: all that one of its groups or policies asks for.
func logsOf(db state.View, p *model.Port) (all verdicts) {
	for _, id := range p.SecurityGroups {
		all |= groupLogs.Of(db, id)
	}
	if byName := policyLogs.Of(db, struct{}{}); len(byName) > 0 {
		for _, name := range db.FirewallPolicyNames(p) {
			all |= byName[name]
		}
	}
	return all
}

// loggedPort is a port on one worker.
type loggedPort struct {
	mac                model.MAC
	network, namespace string
	groups             []string
	profile            profile
	bridges            []handlers.Switch
	logs               verdicts
	meter, rate        uint32
	// audit is nil without an audit group.
	audit *portAudit
	// isTarget says that the VM runs elsewhere. This worker sees only half of its packets, and may take replies for requests.
	isTarget bool
}

var loggedOn = state.NewFact(func(db state.View, worker string) (ports []loggedPort) {
	if _, on := policyOf(db); !on || !anythingLogs.Of(db, struct{}{}) {
		return nil
	}
	for _, p := range handlers.PortsOn(db, worker) {
		l := loggedPort{mac: p.MAC, network: p.NetworkID, namespace: p.Origin.Namespace, groups: p.SecurityGroups, logs: logsOf(db, p)}
		if l.logs == 0 {
			continue
		}
		l.profile = profileOf(db, p)
		l.audit = auditOf(db, p, worker)
		for _, a := range attachmentsOn(db, p, worker) {
			l.bridges = append(l.bridges, a.Switch)
			l.isTarget = a.Target
		}
		if len(l.bridges) > 0 {
			ports = append(ports, l)
		}
	}
	assignMeters(ports)
	return ports
})

// assignMeters gives each port its own meter. A copy can pass only one, so the ports of a namespace divide its share.
func assignMeters(ports []loggedPort) {
	sizes := map[string]int{}
	for i := range ports {
		sizes[ports[i].namespace]++
	}
	used := map[uint32]bool{}
	freeMeter := func(mac model.MAC) uint32 {
		slot := crc32.ChecksumIEEE(mac[:]) % flow.LogMeters
		for used[slot] {
			slot = (slot + 1) % flow.LogMeters
		}
		used[slot] = true
		return flow.MeterIDLog + slot
	}
	for i := range ports {
		p := &ports[i]
		p.meter = freeMeter(p.mac)
		p.rate = uint32(max(1, connlog.NodeRate/len(sizes)/sizes[p.namespace]))
		if p.audit != nil {
			p.audit.meter = freeMeter(p.mac)
		}
	}
}

// decider is a rule that decides about packets, with its meaning in the log.
type decider struct {
	connlog.Decision
	rule   flow.Rule
	number uint32
}

// loggedObject is a group or policy on a bridge.
type loggedObject struct {
	connlog.Decision
	bridge model.DPID
}

// deciders returns the rules whose packets are logged for a port, except for the objects in done, to which it adds.
func (p *loggedPort) deciders(db state.View, bridge model.DPID, done map[loggedObject]bool) (out []decider) {
	needs := func(d connlog.Decision) bool {
		if p.logs&verdictBits[d.Verdict] == 0 || done[loggedObject{d, bridge}] {
			return false
		}
		done[loggedObject{d, bridge}] = true
		return true
	}
	for _, id := range p.groups {
		if d := decisionOfGroup(db, id); needs(d) {
			for _, l := range listsOf.Of(db, id) {
				out = append(out, decider{withSelector(d, l.Peer), l.accept(), l.ID | numberOfGroups})
			}
		}
	}
	for _, policy := range p.profile.policies {
		if d := policy.decision(); needs(d) {
			for i := range policy.lists {
				l := &policy.lists[i]
				out = append(out, decider{withSelector(d, l.selector), policy.verdict(l), l.id})
			}
		}
	}
	if p.logs&logsDenied != 0 {
		port := flow.Match{Metadata: withCluster(p.mac), CTState: known}
		refuse := flow.Rule{Table: flow.TableGroupRules, Match: port, Goto: flow.TableDrops}
		out = append(out, decider{connlog.Decision{Verdict: connlog.Deny}, refuse, numberOfNoRule})
	}
	return out
}

// above starts a rule that takes packets from r.
func above(bridges rule.Draft, r flow.Rule) rule.Draft {
	return bridges.In(r.Table, r.Priority+1).Matching(r.Match)
}

// log repeats the rule with a copy: of every packet that it drops, or of first packets. Only an audit has the
// receivers of a flood, because each resubmit shortens its reach.
func (d *decider) log(bridge rule.Draft) {
	logged := above(bridge, d.rule)
	if d.Verdict != connlog.Audit {
		logged = logged.If(reg.Unicast)
	}
	if d.Verdict != connlog.Deny {
		logged = logged.State(began)
	}
	toLog := flow.Clone{
		reg.LogList.Is(d.number).Load(),
		reg.LogVerdict.Is(uint32(verdictBits[d.Verdict])).Load(),
		act.Resubmit(flow.TableLogFilter),
		act.Resubmit(flow.TableLog),
	}
	logged.After(toLog).After(d.rule.Actions...).Goto(d.rule.Goto)
}

// copies starts a rule for the copies of the port's packets.
func (p *loggedPort) copies(bridges rule.Draft) rule.Draft {
	return bridges.In(flow.TableLog, flow.PrioritySpecific).Matching(flow.Match{Metadata: withCluster(p.mac)})
}

func (p *loggedPort) toAgent() flow.Action {
	return flow.CopyToController{ID: connlog.ControllerID, Meter: p.meter, Rate: p.rate}
}

// connectionLog computes the rules that copy packets to a worker's agent. They serve both families.
func connectionLog(db state.View, n *model.Node, out *rule.Output) {
	ports := loggedOn.Of(db, n.Hostname)
	if len(ports) == 0 {
		return
	}
	set := out.Owner(db, name, "node", n.Hostname, "log")
	set.OmitIfEmpty = true
	auditRules(db, ports, set)
	stampRules(ports, set)
	done := map[loggedObject]bool{}
	for _, p := range ports {
		// The verdict is checked here, because ports with different settings share the rules of their lists.
		wanted := reg.LogVerdict.Bits(0, ^uint32(p.logs))
		for _, s := range p.bridges {
			bridge := set.On(s.DPID)
			if !p.isTarget {
				p.copies(bridge).If(wanted).Do(p.toAgent())
			}
			for _, d := range p.deciders(db, s.DPID, done) {
				d.log(bridge)
			}
		}
	}
	if len(set.Rules) > 0 {
		rule.IfIPv6(db, n, out, connectionLog6)
	}
}

// connectionLog6 computes the few rules that IPv6 needs for itself.
func connectionLog6(db state.View, n *model.Node, out *rule.Output) {
	ports := loggedOn.Of(db, n.Hostname)
	set := out.Owner(db, name, "node", n.Hostname, "log")
	unloggedLink(db, ports, set)
	stampRules(ports, set)
}

// unloggedLink passes neighbour discovery above the groups, so that it does not seem to need an audit group.
func unloggedLink(db state.View, ports []loggedPort, set *rule.Set) {
	var uses []use
	for _, p := range ports {
		for _, s := range p.bridges {
			uses = append(uses, use{bridge: s.DPID, network: p.network})
		}
	}
	for _, u := range dedup.List(uses) {
		passLinkMessages(db, u.network, set.On(u.bridge).In(flow.TableGroupRules, priorityUnlogged), flow.TableGroupAllowed)
	}
}

// LogOn returns what a node's agent needs for the connection log. The ports of a worker lack their names.
func LogOn(db state.View, hostname string) connlog.Sources {
	out := connlog.Sources{Routers: loggedRouters(db, hostname)}
	ports := loggedOn.Of(db, hostname)
	if len(ports) == 0 {
		return out
	}
	out.Ports = map[string]connlog.Port{}
	out.Lists = map[uint32]connlog.Decision{}
	done := map[loggedObject]bool{}
	for _, p := range ports {
		out.Ports[p.mac.String()] = connlog.Port{
			Zone: handlers.ZoneOf(db, p.network), Meter: p.meter, Rate: p.rate, Audit: p.auditSource(db), FloatingIPs: p.floatingIPs(db),
		}
		for _, s := range p.bridges {
			out.Bridges = append(out.Bridges, s.Name)
			for _, d := range p.deciders(db, s.DPID, done) {
				out.Lists[d.number] = d.Decision
			}
		}
	}
	slices.Sort(out.Bridges)
	out.Bridges = slices.Compact(out.Bridges)
	return out
}
