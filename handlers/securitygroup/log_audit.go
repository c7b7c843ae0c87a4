package securitygroup

import (
	"fmt"
	"hash/crc32"
	"slices"

	"kvnet/handlers"
	"kvnet/internal/connlog"
	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// An audit must also show floods, and connections that are older than itself. An established connection is copied to the
// agent until its conntrack label has the agent's connlog.Stamp:
//
//	71 read the label ─▸ 246 the agent's rules compare it ─▸ 247 meter, copy, write the label

// Two VMs on a worker share the conntrack entry of their connection, so each end has its own bits of the label.
const (
	stampBits      = 32
	clientLabelBit = 0
	serverLabelBit = stampBits
)

var established = flow.Masked32{Value: flow.CTTrk, Mask: flow.CTTrk | flow.CTNew | flow.CTRel | flow.CTInv}

// portAudit is the part of a loggedPort that only an audit needs.
type portAudit struct {
	groups  []string
	macs    []model.MAC
	unbound bool
	meter   uint32
}

func auditOf(db state.View, p *model.Port, worker string) *portAudit {
	groups := slices.DeleteFunc(slices.Clone(p.SecurityGroups), func(id string) bool { return !isAuditGroup.Of(db, id) })
	if len(groups) == 0 {
		return nil
	}
	return &portAudit{groups: groups, macs: handlers.HeldMACs(db, p), unbound: slices.ContainsFunc(attachmentsOn(db, p, worker), floodedAsUnbound)}
}

var isAuditGroup = state.NewFact(func(db state.View, id string) bool { return decisionOfGroup(db, id).Verdict == connlog.Audit })

func (p *loggedPort) isAudited() bool { return p.audit != nil && !p.isTarget }

// auditRules returns those that serve both families.
func auditRules(db state.View, worker string) (rules []flow.Rule) {
	for _, p := range loggedOn.Of(db, worker) {
		if !p.isAudited() {
			continue
		}
		own := append(p.floodRules(db), p.reportEstablished())
		for _, id := range p.audit.groups {
			for _, l := range listsOf.Of(db, id) {
				own = append(own, readStamp(l))
			}
		}
		for _, s := range p.bridges {
			rules = handlers.AppendOn(rules, s.DPID, own...)
		}
	}
	type onBridge struct {
		bridge model.DPID
		key    flow.Key
	}
	return dedup.By(rules, func(r flow.Rule) onBridge { return onBridge{r.Switch, r.Key()} })
}

// floodRules leave out the port's own floods, which pass its ingress groups too. Unbound ports get a flood
// together, so the first one's meter serves all.
func (p *loggedPort) floodRules(db state.View) (rules []flow.Rule) {
	for _, mac := range p.audit.macs {
		own := handlers.SubjectOf(p.mac).Match(flow.Match{Registers: stateless, EthSrc: mac})
		rules = append(rules, flow.Rule{Table: flow.TableLog, Priority: flow.PriorityException, Match: own})
	}
	if p.audit.unbound {
		shared := p.toAgent()
		shared.Match = unboundPorts(handlers.ZoneOf(db, p.network), flow.Match{Registers: flow.Register(handlers.RegLogVerdict, uint32(logsAudited))})
		rules = append(rules, shared)
	}
	return rules
}

// readStamp repeats a list's rule for established connections.
func readStamp(l list) flow.Rule {
	labelBit := uint8(serverLabelBit)
	if l.Egress {
		labelBit = clientLabelBit
	}
	r := l.accept()
	r.Priority++
	r.Match.CTState = established
	r.Actions = []flow.Action{flow.Clone{
		handlers.Load(handlers.RegLog, l.ID|numberOfGroups),
		handlers.Load(handlers.RegLogVerdict, uint32(connlog.StepEstablished)),
		handlers.Load(handlers.RegLogLabelBit, uint32(labelBit)),
		flow.Move{From: flow.FieldCTLabel, FromBit: labelBit, Bits: stampBits, To: handlers.Field(handlers.RegLogOldStamp)},
		flow.Resubmit{Table: flow.TableLogFilter},
		flow.Resubmit{Table: flow.TableLog},
	}}
	return r
}

func atStep(s connlog.Step) flow.Registers { return flow.Register(handlers.RegLogVerdict, uint32(s)) }

// stampRules report a connection, and then write its label. The ct action makes the datapath really clone the packet. So a meter
// that drops ends only the clone, and leaves the report to the next packet. Userspace conntrack would deliver a cloned fragment.
func stampRules(db state.View, worker string) (rules []flow.Rule) {
	for _, p := range loggedOn.Of(db, worker) {
		if !p.isAudited() {
			continue
		}
		for _, labelBit := range []uint8{clientLabelBit, serverLabelBit} {
			unreported := atStep(connlog.StepUnreported).And(handlers.RegLogLabelBit, uint32(labelBit), allBits)
			r := flow.Rule{
				Table: flow.TableLog, Priority: flow.PrioritySpecific,
				Match: withCluster(p.mac, flow.Match{EthType: flow.EthTypeIPv4, Fragment: flow.FragmentNo, Registers: unreported}),
				Actions: []flow.Action{flow.Clone{
					handlers.Load(handlers.RegLogVerdict, uint32(connlog.StepReport)),
					flow.Resubmit{Table: flow.TableLog},
					flow.CT{Commit: true, SameZone: true, LabelFrom: handlers.Field(handlers.RegLogNewStamp), LabelBit: labelBit},
				}},
			}
			for _, s := range p.bridges {
				rules = handlers.AppendOn(rules, s.DPID, r)
			}
		}
	}
	return rules
}

func (p *loggedPort) reportEstablished() flow.Rule {
	return flow.Rule{
		Table: flow.TableLog, Priority: flow.PrioritySpecific, Match: withCluster(p.mac, flow.Match{Registers: atStep(connlog.StepReport)}),
		Actions: []flow.Action{flow.Meter{ID: p.audit.meter, Packets: p.rate}, flow.ToControllerID{ID: connlog.ControllerID}},
	}
}

func (p *loggedPort) auditSource(db state.View) *connlog.PortAudit {
	if p.audit == nil {
		return nil
	}
	var versions []byte
	for _, id := range p.audit.groups {
		versions = fmt.Appendln(versions, id, db.SecurityGroup(id).Modified)
	}
	out := &connlog.PortAudit{ID: uint16(crc32.ChecksumIEEE(versions)), Meter: p.audit.meter, Unbound: p.audit.unbound && !p.isTarget}
	for _, s := range p.bridges {
		out.Bridges = append(out.Bridges, s.Name)
	}
	return out
}
