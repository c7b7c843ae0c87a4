package handlers

import (
	"slices"

	"kvnet/handlers/internal/waitfor"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

// Attachment is a bridge with rules for a port.
type Attachment struct {
	Switch
	Segment Segment
	// Interface is the interface that the port is bound to. Empty: the port is recognised by its MAC on
	// unbound interfaces.
	Interface string
	// Target says that the VM may be migrating there.
	Target bool
	// ClusterIngress is the switch port by which the VM's pod forwards to it; empty: none.
	ClusterIngress string
}

// Attachments is AllAttachments for rules that serve or filter a port's addresses. A port of a plain network has none.
func Attachments(db state.View, p *model.Port) (out []Attachment, missing *model.Problem) {
	if IsPlain(db, p.NetworkID) {
		return nil, nil
	}
	return AllAttachments(db, p)
}

// AllAttachments returns the bridges with rules for a port: where its VM runs, then its migration targets.
// missing says why a bridge has none.
func AllAttachments(db state.View, p *model.Port) (out []Attachment, missing *model.Problem) {
	if p.MAC.IsMulticast() {
		return nil, waitfor.UnicastMAC(p.MAC)
	}
	if missing = CheckMAC(db, p); missing != nil {
		return nil, missing
	}
	if IsPlain(db, p.NetworkID) {
		if missing = CheckPlainLimit(db, p); missing != nil {
			return nil, missing
		}
	}
	add := func(s Switch, at location) {
		segment, why := SegmentOn(db, s.Worker, p.NetworkID)
		if why == nil && segment.IsTunnel() && s.Tenant == 0 && s.Learning {
			why = waitfor.Ready(model.KindNode, s.Worker, "OVSDB of node %s, without which br-int carries no tunnel network", s.Worker)
		}
		if why == nil && !segment.IsTunnel() {
			why = checkUnprotectedMAC(db, s.Worker, p)
		}
		if why != nil {
			missing = why
			return
		}
		if !slices.ContainsFunc(out, func(a Attachment) bool { return a.DPID == s.DPID }) { // two nodes may name one bridge
			out = append(out, Attachment{s, segment, at.intf, at.target, at.clusterIngress})
		}
	}
	if MayBeAnywhere(db, p) {
		for _, s := range FallbackSwitches(db) {
			add(s, location{})
		}
	}
	for _, l := range locationsOf(db, p) {
		add(switches.Of(db, tenantOnNode{l.worker, l.tenant}), l)
	}
	return out, missing
}

// MayBeAnywhere reports whether a port of a FLAT or VLAN network has no known worker, and so is looked
// for on all. A port from Kubernetes is not: without a worker its VM is stopped.
func MayBeAnywhere(db state.View, p *model.Port) bool {
	return p.Origin == model.Origin{} && deviceOf(db, p) == "" && TunnelOf(db, p.NetworkID) == Tunnel{}
}

// SentBy reports whether a frame that came to a switch by a port may be from the VM of p.
func SentBy(db state.View, p *model.Port, sw model.DPID, inPort uint32) bool {
	attachments, _ := Attachments(db, p)
	return slices.ContainsFunc(attachments, func(a Attachment) bool {
		if a.DPID != sw || a.Interface == "" {
			return a.DPID == sw
		}
		port := db.SwitchPort(sw, a.Interface)
		return port != nil && port.Number == inPort
	})
}

// location is a bridge of a worker where a port is.
type location struct {
	worker string
	tenant uint32 // Switch.Tenant
	intf   string
	target bool

	clusterIngress string
}

// locationsOf returns where a port's VM runs and then its migration targets, each bridge once.
func locationsOf(db state.View, p *model.Port) (out []location) {
	for i, x := range plugsOf(db, p) {
		h := hosts.Of(db, x.DeviceID)
		if !h.tenants || x.Interface == "" && p.Origin != (model.Origin{}) && isTeams.Of(db, p.NetworkID) { // see Port.BindsOnlyByPod
			continue
		}
		tenant, ok := tenantOf(db, h, x, p.NetworkID)
		if boundOnIntegration := x.Interface != "" && tenant == 0; !boundOnIntegration && IsPlain(db, p.NetworkID) {
			continue // Only its interface tells the frames of such a port from those of others.
		}
		if ok && !slices.ContainsFunc(out, func(l location) bool { return l.worker == h.name && l.tenant == tenant }) {
			out = append(out, location{h.name, tenant, x.Interface, i > 0, x.ClusterIngress})
		}
	}
	return out
}

var isTeams = state.NewFact(func(db state.View, network string) bool {
	n := db.Network(network)
	return n != nil && n.IsTeams()
})

// plugsOf returns where a port's VM runs, followed by its migration targets. A binding that was decided
// for another network counts no more.
func plugsOf(db state.View, p *model.Port) []model.Plug {
	st := db.PortStatus(p)
	if st == nil { // so a new port is planned once: its first status changes no rule
		return []model.Plug{decide.FirstPlug(db, p)}
	}
	if st.NetworkID != p.NetworkID {
		return nil
	}
	return st.Plugs()
}

// tenantOf returns Switch.Tenant of the bridge that a plug is on. An unbound port is on the network's own
// bridge if there is one, or if one is kept for unbound interfaces.
func tenantOf(db state.View, h host, x model.Plug, network string) (tenant uint32, ok bool) {
	t := TunnelOf(db, network)
	if t == (Tunnel{}) {
		return 0, x.Bridge == "" || x.Bridge == model.BridgeIntegration
	}
	switch {
	case t.Problem != nil || !h.tenants:
		return 0, false
	case x.Bridge == model.BridgeIntegration:
		return 0, true
	case x.Bridge != "":
		return t.Segment, x.Bridge == t.bridge
	case t.dedicated || hasUnbound.Of(db, bridgeOnNode{h.name, t.bridge}):
		return t.Segment, true
	}
	return 0, true
}
