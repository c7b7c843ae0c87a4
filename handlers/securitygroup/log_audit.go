package securitygroup

import (
	"fmt"
	"hash/crc32"
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/handlers/internal/shared"
	"kvnet/model"
	"kvnet/model/connlog"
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

// auditRules writes those that serve both families. The set must be empty.
func auditRules(db state.View, ports []loggedPort, set *rule.Set) {
	for _, p := range ports {
		if !p.isAudited() {
			continue
		}
		bridges := set.On(shared.DPIDs(p.bridges)...)
		p.floodRules(db, bridges)
		reports := p.copies(bridges).If(atStep(connlog.StepReport))
		reports.Do(flow.Meter{ID: p.audit.meter, Packets: p.rate}, flow.ToControllerID{ID: connlog.ControllerID})
		for _, id := range p.audit.groups {
			for _, l := range listsOf.Of(db, id) {
				readStamp(bridges, l)
			}
		}
	}
	set.Distinct() // ports share the rules of their lists and networks
}

// floodRules leave out the port's own floods, which pass its ingress groups too. Unbound ports get a flood
// together, so the first one's meter serves all.
func (p *loggedPort) floodRules(db state.View, bridge rule.Draft) {
	floods := bridge.In(flow.TableLog, flow.PriorityException).About(p.mac).If(reg.Stateless)
	for _, mac := range p.audit.macs {
		floods.FromMAC(mac).Drop()
	}
	if p.audit.unbound {
		unbound := unboundPorts(bridge, handlers.ZoneOf(db, p.network))
		unbound.In(flow.TableLog, flow.PrioritySpecific).If(reg.LogVerdict.Is(uint32(logsAudited))).Do(p.toAgent())
	}
}

// readStamp repeats a list's rule for established connections.
func readStamp(bridge rule.Draft, l list) {
	labelBit := uint8(serverLabelBit)
	if l.Egress {
		labelBit = clientLabelBit
	}
	toLog := flow.Clone{
		reg.LogList.Is(l.ID | numberOfGroups).Load(),
		atStep(connlog.StepEstablished).Load(),
		reg.LogLabelBit.Is(uint32(labelBit)).Load(),
		flow.Move{From: flow.FieldCTLabel, FromBit: labelBit, Bits: stampBits, To: reg.LogOldStamp.Field()},
		act.Resubmit(flow.TableLogFilter),
		act.Resubmit(flow.TableLog),
	}
	accept := l.accept()
	above(bridge, accept).State(established).After(toLog).Goto(accept.Goto)
}

func atStep(s connlog.Step) reg.Value { return reg.LogVerdict.Is(uint32(s)) }

// stampRules report a connection, and then write its label. The ct action makes the datapath really clone the packet. So a meter
// that drops ends only the clone, and leaves the report to the next packet. Userspace conntrack would deliver a cloned fragment.
func stampRules(ports []loggedPort, set *rule.Set) {
	for _, p := range ports {
		if !p.isAudited() {
			continue
		}
		unreported := p.copies(set.On(shared.DPIDs(p.bridges)...)).If(atStep(connlog.StepUnreported)).Fragment(flow.FragmentNo)
		for _, labelBit := range []uint8{clientLabelBit, serverLabelBit} {
			unreported.If(reg.LogLabelBit.Is(uint32(labelBit))).Do(flow.Clone{
				atStep(connlog.StepReport).Load(),
				act.Resubmit(flow.TableLog),
				flow.CT{Commit: true, SameZone: true, LabelFrom: reg.LogNewStamp.Field(), LabelBit: labelBit},
			})
		}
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
