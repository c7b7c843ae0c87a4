package handlers

import (
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// This file keeps the released names that return a problem's message in place of the problem.

func messageOf(p *model.Problem) Waiting {
	if p == nil {
		return ""
	}
	return Waiting(p.Message)
}

func withMessage[T any](v T, p *model.Problem) (T, Waiting) { return v, messageOf(p) }

// WaitingForWorker starts the message of a problem with model.CodeNoWorker.
//
// Deprecated: compare the code.
const WaitingForWorker Waiting = "the worker of port "

// Need is like Requirement, with messages.
//
// Deprecated: use Requirement.
type Need func(Site) Waiting

// Lacks is like Check, with messages.
//
// Deprecated: use Check.
func (s Site) Lacks(needs ...Need) (missing []Waiting) {
	for _, need := range needs {
		missing = append(missing, Waits(need(s))...)
	}
	return missing
}

// NeedGateway is like RequireGateway, with messages.
//
// Deprecated: use RequireGateway.
func NeedGateway(s Site) Waiting { return messageOf(RequireGateway(s)) }

// NeedPatch is like RequirePatch, with messages.
//
// Deprecated: use RequirePatch.
func NeedPatch(s Site) Waiting { return messageOf(RequirePatch(s)) }

// NeedMAC is like RequireMAC, with messages.
//
// Deprecated: use RequireMAC.
func NeedMAC(s Site) Waiting { return messageOf(RequireMAC(s)) }

// NeedSNATIP is like RequireSNATIP, with messages.
//
// Deprecated: use RequireSNATIP.
func NeedSNATIP(s Site) Waiting { return messageOf(RequireSNATIP(s)) }

// NeedExternal is like RequireExternal, with messages.
//
// Deprecated: use RequireExternal.
func NeedExternal(s Site) Waiting { return messageOf(RequireExternal(s)) }

// NeedExternalTag is like RequireExternalTag, with messages.
//
// Deprecated: use RequireExternalTag.
func NeedExternalTag(s Site) Waiting { return messageOf(RequireExternalTag(s)) }

// NeedPeer is like RequirePeer, with messages.
//
// Deprecated: use RequirePeer.
func NeedPeer(s Site) Waiting { return messageOf(RequirePeer(s)) }

// NeedZone is like RequireZone, with messages.
//
// Deprecated: use RequireZone.
func NeedZone(s Site) Waiting { return messageOf(RequireZone(s)) }

// LacksOfPort is like CheckPort, with messages.
//
// Deprecated: use CheckPort.
func LacksOfPort(p *model.Port) Waiting { return messageOf(CheckPort(p)) }

// LacksMAC is like CheckMAC, with messages.
//
// Deprecated: use CheckMAC.
func LacksMAC(db state.View, p *model.Port) Waiting { return messageOf(CheckMAC(db, p)) }

// AddressConflict is like CheckAddress, with messages.
//
// Deprecated: use CheckAddress.
func AddressConflict(db state.View, p *model.Port) Waiting { return messageOf(CheckAddress(db, p)) }

// LacksDataAddress is like CheckWorker, with messages.
//
// Deprecated: use CheckWorker.
func LacksDataAddress(db state.View, p *model.Port) Waiting { return messageOf(CheckWorker(db, p)) }

// SNATConflict is like CheckSNATAddress, with messages.
//
// Deprecated: use CheckSNATAddress.
func SNATConflict(db state.View, r *model.Router) Waiting { return messageOf(CheckSNATAddress(db, r)) }

// LacksAddress is like CheckFloatingAddress, with messages.
//
// Deprecated: use CheckFloatingAddress.
func LacksAddress(db state.View, f *model.FloatingIP) Waiting {
	return messageOf(CheckFloatingAddress(db, f))
}

// Tag is like VLANTag, with messages.
//
// Deprecated: use VLANTag.
func Tag(db state.View, network string) (uint16, Waiting) { return withMessage(VLANTag(db, network)) }

// SegmentOf is like SegmentOn, with messages.
//
// Deprecated: use SegmentOn.
func SegmentOf(db state.View, hostname, network string) (Segment, Waiting) {
	return withMessage(SegmentOn(db, hostname, network))
}

// AttachmentsOf is like Attachments, with messages.
//
// Deprecated: use Attachments.
func AttachmentsOf(db state.View, p *model.Port) ([]Attachment, Waiting) {
	return withMessage(Attachments(db, p))
}

// DeliveryTo is like DeliveryIn, with messages.
//
// Deprecated: use DeliveryIn.
func (s Site) DeliveryTo(db state.View, network string) (Delivery, Waiting) {
	return withMessage(s.DeliveryIn(db, network))
}

// Lacks is like Check, with messages.
//
// Deprecated: use Check.
func (d Delivery) Lacks(db state.View, p *model.Port) Waiting { return messageOf(d.Check(db, p)) }

// To is like Rules, with messages.
//
// Deprecated: use Rules.
func (d Delivery) To(db state.View, p *model.Port) ([]flow.Rule, Waiting) {
	return withMessage(d.Rules(db, p))
}

// ToAll is like AllRules, with messages.
//
// Deprecated: use AllRules.
func (d Delivery) ToAll(db state.View, p *model.Port) ([]flow.Rule, Waiting) {
	return withMessage(d.AllRules(db, p))
}

// LacksWayTo is like CheckPathTo, with messages.
//
// Deprecated: use CheckPathTo.
func (g Gateway) LacksWayTo(db state.View, t Tunnel, p *model.Port) Waiting {
	return messageOf(g.CheckPathTo(db, t, p))
}

// ToWorker is like TunnelRule, with messages.
//
// Deprecated: use TunnelRule.
func (g Gateway) ToWorker(db state.View, t Tunnel, p *model.Port, priority uint16) (flow.Rule, Waiting) {
	return withMessage(g.TunnelRule(db, t, p, priority))
}

// Arrivals is like IngressMatches, with messages.
//
// Deprecated: use IngressMatches.
func (g Gateway) Arrivals(db state.View, network string, tag uint16) ([]flow.Match, Waiting) {
	return withMessage(g.IngressMatches(db, network, tag))
}
