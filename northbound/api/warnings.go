package api

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"

	"kvnet/model"
	"kvnet/northbound/api/fields"
	"kvnet/northbound/api/lint"
)

// maxWarnings bounds the warnings about one body.
const maxWarnings = 16

// warnings say what of a body is dropped or read as another value.
type warnings struct {
	list    []string
	omitted int
}

func (w *warnings) add(format string, args ...any) {
	if len(w.list) == maxWarnings {
		w.omitted++
		return
	}
	w.list = append(w.list, fmt.Sprintf(format, args...))
}

func (w *warnings) all() []string {
	if w.omitted > 0 {
		return append(w.list, fmt.Sprintf("%d more warnings about the body", w.omitted))
	}
	return w.list
}

func (w *warnings) unknownField(path, name string, info *typeInfo) {
	hint := ""
	if len(w.list) < maxWarnings {
		hint = fields.Hint(info.fields, name)
	}
	w.add("%s is not a field and is ignored%s", joinPath(path, model.Shown(name)), hint)
}

func (w *warnings) coerced(path string, raw json.RawMessage, value any) {
	w.add("%s %s is read as %v", path, model.Shown(string(raw)), value)
}

// hostBits warns of a prefix that is wider than the address in it suggests.
func (w *warnings) hostBits(path, text string) {
	if p, err := netip.ParsePrefix(text); err == nil && p != p.Masked() {
		w.add("%s %s has host bits and is read as %s; a single address is %s/%d", path, p, p.Masked(), p.Addr(), p.Addr().BitLen())
	}
}

// warner is a valid Body of which not everything is stored as it was sent.
type warner interface{ warn(w *warnings) }

func (n *Network) warn(w *warnings) {
	if model.NetworkType(*n.Type) == model.NetworkFLAT && text(n.SegmentID) != "" {
		w.add("segmentId %s is ignored: a FLAT network has none; a tagged network has type VLAN", model.Shown(*n.SegmentID))
	}
	for i, r := range n.HostRoutes {
		w.hostBits(fmt.Sprintf("hostRoutes[%d].destination", i), text(r.Destination))
	}
}

func (r *Router) warn(w *warnings) {
	if r.Peer != nil && r.Peer.IP == nil && r.Peer.MAC != nil {
		w.add("peerRouter.mac %s is ignored without peerRouter.ip", *r.Peer.MAC)
	}
	if r.Peer != nil && r.Peer.IP == nil && r.Peer.IP6 != nil {
		w.add("peerRouter.ip6 %s is ignored without peerRouter.ip", *r.Peer.IP6)
	}
}

func (g *SecurityGroup) warn(w *warnings) {
	for i, r := range g.Rules {
		w.hostBits(fmt.Sprintf("rules[%d].remoteIpPrefix", i), text(r.RemoteIPPrefix))
		hasPeer := text(r.RemoteIPPrefix) != "" || text(r.RemoteGroupID) != "" || r.Cluster != nil && *r.Cluster
		switch { // blankRestrictions warns of null
		case hasPeer || !strings.EqualFold(text(r.Direction), "ingress"):
		case r.Cluster != nil:
			w.add("%s", lint.OpenRule(fmt.Sprintf("rules[%d].cluster", i), "false"))
		case r.RemoteGroupID != nil:
			w.add("%s", lint.OpenRule(fmt.Sprintf("rules[%d].remoteGroupId", i), "empty"))
		}
	}
}

func (u *securityGroupUpdate) warn(w *warnings) { (*SecurityGroup)(u).warn(w) }

func (l *LoadBalancer) warn(w *warnings) {
	for i, prefix := range l.SourceRanges {
		w.hostBits(fmt.Sprintf("sourceRanges[%d]", i), prefix)
	}
	type service struct {
		protocol string
		min, max int32
	}
	first := map[service]int{}
	for i, r := range l.Rules {
		if !model.HasPorts(text(r.Protocol)) {
			if r.PortMin != nil && *r.PortMin != 0 || r.PortMax != nil && *r.PortMax != 0 {
				w.add("rules[%d].portRangeMin and portRangeMax are ignored: protocol %q has no ports", i, model.Shown(text(r.Protocol)))
			}
		} else if r.PortMin != nil && r.PortMax != nil {
			s := service{*r.Protocol, *r.PortMin, *r.PortMax}
			if j, again := first[s]; again {
				w.add("rules[%d] is ignored: rules[%d] has the same protocol and ports", i, j)
			} else {
				first[s] = i
			}
		}
	}
}

// TakeoverWarning says that writing p takes its MAC from the port of another VM. Tenants use the same VM
// names, so one of that name in another network may be another VM too. It is empty otherwise.
func (p *Port) TakeoverWarning(stored *Port) string {
	if stored == nil || p.SameVM(stored) {
		return ""
	}
	if text(stored.VMName) == text(p.VMName) {
		return fmt.Sprintf("macAddress %s: the port of VM %q moves from network %q to %q; if you meant to add a port, give that one another MAC",
			p.Key(), model.Shown(stored.QualifiedVMName()), model.Shown(text(stored.NetworkID)), model.Shown(text(p.NetworkID)))
	}
	return fmt.Sprintf("macAddress %s belongs to VM %q in network %q: that port is replaced, and the VM loses it; give VM %q another MAC unless this is a rename",
		p.Key(), model.Shown(stored.QualifiedVMName()), model.Shown(text(stored.NetworkID)), model.Shown(text(p.VMName)))
}

// SameVM reports whether two ports name the same VM in the same network.
func (p *Port) SameVM(other *Port) bool {
	return text(p.VMName) == text(other.VMName) && text(p.NetworkID) == text(other.NetworkID)
}
