package connections

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/connlog"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
)

// A switch copies an established connection under audit if its conntrack label lacks the agent's stamp. The agent chooses a new stamp
// for each round and each connection to the switch, which repairs the recent connections after any loss.

const (
	auditRound = time.Minute
	// stampTimeout removes the rules of an agent that has stopped, or has left the bridge.
	stampTimeout = 3 * auditRound

	allBits = 1<<32 - 1
)

// Priorities in flow.TableLogFilter.
const (
	priorityUnreported = flow.PriorityGeneral
	priorityReported   = flow.PrioritySpecific
	priorityMuted      = flow.PriorityException
)

// filter is the stamps in flow.TableLogFilter of one bridge. It belongs to stampAudits.
type filter struct {
	conn  *openflow.Local
	round uint16
	// stamps is nil while the switch may have those of an earlier connection.
	stamps map[model.MAC]connlog.Stamp
}

// stampAudits keeps the stamps of all bridges current, until ctx ends.
func (l *Log) stampAudits(ctx context.Context) {
	rounds := time.NewTicker(auditRound)
	defer rounds.Stop()
	for {
		var passed uint16
		select {
		case <-ctx.Done():
			return
		case <-l.auditsChanged:
		case <-rounds.C:
			passed = 1
		}
		l.mu.Lock()
		filters := maps.Clone(l.filters)
		l.mu.Unlock()
		for bridge, f := range filters {
			f.round += passed
			if err := f.update(auditsOn(l.Sources(), bridge)); err != nil {
				f.conn.Close() // its reader reports that, and connects again
			}
		}
	}
}

// auditsOn returns the id of the audit of each audited port on a bridge.
func auditsOn(s connlog.Sources, bridge string) map[model.MAC]uint16 {
	audits := map[model.MAC]uint16{}
	for key, p := range s.Ports {
		if p.Audit == nil || !slices.Contains(p.Audit.Bridges, bridge) {
			continue
		}
		if mac, err := model.ParseMAC(key); err == nil {
			audits[mac] = p.Audit.ID
		}
	}
	return audits
}

func (f *filter) update(audits map[model.MAC]uint16) error {
	if f.stamps == nil {
		f.stamps = map[model.MAC]connlog.Stamp{}
		f.round = uint16(rand.Uint32())
		if err := f.conn.Send(openflow.DeleteFlows(flow.TableLogFilter, 0, 0)); err != nil {
			return err
		}
	}
	// The rules of a port that is no longer audited get no packets, and expire.
	maps.DeleteFunc(f.stamps, func(mac model.MAC, _ connlog.Stamp) bool {
		_, audited := audits[mac]
		return !audited
	})
	for mac, audit := range audits {
		if err := f.setStamp(mac, connlog.NewStamp(audit, f.round)); err != nil {
			return err
		}
	}
	return nil
}

// setStamp changes the rules in an order in which the stamp that is written is always one that is recognised.
func (f *filter) setStamp(mac model.MAC, stamp connlog.Stamp) error {
	former := f.stamps[mac]
	if former == stamp {
		return nil
	}
	f.stamps[mac] = stamp
	for _, r := range []flow.Rule{reported(mac, stamp), unreported(mac, stamp)} {
		if err := addTemporary(f.conn, r, stampTimeout); err != nil {
			return err
		}
	}
	outdated, err := openflow.EncodeRule(reported(mac, former))
	if err != nil {
		return err
	}
	return f.conn.Send(openflow.DeleteStrict(outdated))
}

func reported(mac model.MAC, stamp connlog.Stamp) flow.Rule {
	m := establishedOf(mac)
	m.Registers = m.Registers.And(handlers.RegLogOldStamp, uint32(stamp), allBits)
	return flow.Rule{Table: flow.TableLogFilter, Priority: priorityReported, Match: m}
}

func unreported(mac model.MAC, stamp connlog.Stamp) flow.Rule {
	return flow.Rule{
		Table: flow.TableLogFilter, Priority: priorityUnreported, Match: establishedOf(mac),
		Actions: []flow.Action{handlers.Load(handlers.RegLogNewStamp, uint32(stamp)), toStep(connlog.StepUnreported)},
	}
}

// establishedOf also matches the port's cluster ingress.
func establishedOf(mac model.MAC) flow.Match {
	return flow.Match{
		Metadata:  flow.Masked64{Value: uint64(handlers.SubjectOf(mac)), Mask: ^uint64(handlers.ClusterSubjectOf(model.MAC{}))},
		Registers: flow.Register(handlers.RegLogVerdict, uint32(connlog.StepEstablished)),
	}
}

func toStep(s connlog.Step) flow.Action { return handlers.Load(handlers.RegLogVerdict, uint32(s)) }

// isReport reports whether a packet was copied because it lacked the stamp.
func isReport(p openflow.PacketIn) bool {
	return connlog.Step(p.Registers[handlers.RegLogVerdict]) == connlog.StepReport
}

func isRepeatedReport(p openflow.PacketIn) bool {
	return isReport(p) && connlog.Stamp(p.Registers[handlers.RegLogOldStamp]).SameAudit(connlog.Stamp(p.Registers[handlers.RegLogNewStamp]))
}

func addTemporary(conn *openflow.Local, r flow.Rule, timeout time.Duration) error {
	m, err := openflow.AddTemporary(flow.TemporaryRule{Rule: r, Timeout: uint16(timeout / time.Second)})
	if err != nil {
		return err
	}
	return conn.Send(m)
}
