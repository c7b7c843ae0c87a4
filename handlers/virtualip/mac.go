package virtualip

import (
	"context"
	"slices"
	"time"

	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/rule"
	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// A virtual MAC belongs to the port that last sent from it, as on a switch. The leader learns that: with a learn action,
// two VMs that fight over a MAC would have the switch revalidate the flows of all tenants.

// ReportSender writes an exception to the rule that classifies a port's frames. It also copies those from a virtual MAC to the
// leader. The copy has the port's own MAC as its destination.
func ReportSender(classify rule.Draft, p *model.Port, mac model.MAC) {
	// The frame goes on first: a meter that refuses it ends what follows.
	forward := flow.Clone{act.Resubmit(flow.TablePortSecurity)}
	classify.Above().FromMAC(mac).After(forward, act.SetEthDst(p.MAC)).Goto(flow.TableMetered)
}

// macReports sends those copies through the port's meter. They have not passed port security, so no other handler may get them.
func macReports(db state.View, p *model.Port, out *rule.Output) {
	macs := dedup.List(slices.Concat(handlers.VirtualMACs(db, p), handlers.AwaitedMACs(db, p)))
	if len(macs) == 0 {
		return
	}
	set := out.Owner(db, name, "mac", p.Key())
	set.OmitIfEmpty = true
	copies := set.On(handlers.BridgesOf(db, p)...).About(p.MAC).ToMAC(p.MAC)
	for _, mac := range macs {
		copies.In(flow.TableMetered, flow.PriorityException).FromMAC(mac).Do(act.PortMeter(p.MAC), act.ToLeader)
	}
}

// handleMACReport reports whether a frame is such a copy, and queues the move of the MAC.
func (l *Listener) handleMACReport(db state.Snapshot, sw model.DPID, inPort uint32, frame []byte) bool {
	if len(frame) < 12 {
		return false
	}
	p := db.Port(model.MAC(frame[:6]))
	mac := model.MAC(frame[6:12])
	if p != nil && mac == p.MAC { // the copy of a frame from an awaited MAC, which is for the learner of EVPN routes
		return true
	}
	if p == nil || !slices.Contains(p.AllowedMACs, mac) || senderOf(db, mac, sw, inPort) != p {
		return false
	}
	if len(decide.SentFrom(db, p, mac)) > 0 && l.macLimits.Allow(sw, inPort, time.Now()) {
		select {
		case l.queue <- announcement{port: p.MAC, mac: mac}:
		default: // the next frame repeats it
		}
	}
	return true
}

// senderOf returns the port that may have sent a frame from a MAC, or nil.
func senderOf(db state.Snapshot, mac model.MAC, sw model.DPID, inPort uint32) (sender *model.Port) {
	if p := db.Port(mac); p != nil && handlers.SentBy(db.View, p, sw, inPort) {
		return p
	}
	view := db.CacheFacts()
	for p := range view.PortsAllowingMACAnywhere(mac) {
		if !handlers.SentBy(view, p, sw, inPort) {
			continue
		}
		sender = p
		if st := view.PortStatus(p); st != nil && st.Interface != "" {
			break // an unbound port only may be behind the interface
		}
	}
	if sender == nil || !slices.Contains(handlers.AllowedMACs(view, sender), mac) {
		return nil
	}
	return sender
}

// store writes an announcement.
func (l *Listener) store(ctx context.Context, a announcement) error {
	if a.mac != a.port {
		return l.recorder.SentFrom(ctx, a.port, a.mac, a.ip)
	}
	if p := l.db.Snapshot().PortWithMAC(a.mac); p == nil || p.MAC != a.port || !a.ip.IsValid() {
		return nil // Announced would take it for another port's
	}
	return l.recorder.Announced(ctx, a.mac, a.ip)
}
