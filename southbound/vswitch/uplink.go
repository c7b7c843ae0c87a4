package vswitch

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/model/uplinks"
	"kvnet/southbound/bridges"
	"kvnet/southbound/externalids"
	"kvnet/southbound/ovsdb"
)

// uplinkResolver decides how each wanted uplink is attached. The agent's report is in the database
// that is compared, so no port is added ahead of the report about it.
type uplinkResolver struct {
	marker
	*view
	reports uplinks.Reports

	hostBridges []bridges.Bridge
	problems    []Problem
	// links stand for the uplinks that are no port of their own name, with their carriers.
	links  []Interface
	shared bool // see Host.SharedUplink
}

// resolveUplinks returns the wanted bridges with the ports that attach their uplinks, and the
// bridges of the host that get such a port. It corrects what h says of the uplinks.
func resolveUplinks(h *Host, m marker, v *view, want []bridges.Bridge) ([]bridges.Bridge, []Problem) {
	r := &uplinkResolver{marker: m, view: v, reports: v.uplinkReports()}
	out := slices.Clone(want)
	for i := range out {
		if at := slices.IndexFunc(out[i].Ports, func(p bridges.Port) bool { return p.Uplink }); at >= 0 {
			b, ports := &out[i], out[i].Ports
			b.Ports = slices.Concat(ports[:at], r.attach(b, ports[at].Name), ports[at+1:])
		}
	}
	h.SharedUplink, h.MACs = r.shared, r.hostMACs()
	for _, link := range r.links {
		at, found := slices.BinarySearchFunc(h.Interfaces, link.Name, func(i Interface, name string) int { return strings.Compare(i.Name, name) })
		if found {
			h.Interfaces[at].Up = link.Up
		} else {
			h.Interfaces = slices.Insert(h.Interfaces, at, link)
		}
	}
	return append(out, r.hostBridges...), r.problems
}

// readAttachedUplinks notes in h what the uplinks that any kvnet has attached say of the host. It is for a host whose
// uplinks cannot be resolved yet, because its switch may get rules as soon as its interfaces are known.
func readAttachedUplinks(h *Host, v *view) {
	r := &uplinkResolver{view: v}
	for bridge := range v.bridges {
		if v.contains(bridge, uplinks.Patch(bridge).Outer) {
			r.hostBridges = append(r.hostBridges, bridges.Bridge{Name: bridge})
			r.shared = true
		}
	}
	for port := range v.ports {
		r.shared = r.shared || uplinks.IsVeth(port)
	}
	for intf, report := range v.uplinkReports() {
		hasUplink := func(bridge *ovsdb.Record) bool { return v.contains(name(bridge), intf) }
		r.shared = r.shared || report.Shared && v.exists(intf) || slices.ContainsFunc(v.addressedBridges(), hasUplink)
	}
	slices.SortFunc(r.hostBridges, func(a, b bridges.Bridge) int { return strings.Compare(a.Name, b.Name) })
	h.SharedUplink = r.shared
	h.MACs = r.hostMACs()
}

// maxHostMACs bounds the rules that one host can cause on the others.
const maxHostMACs = 16

// hostMACs returns the MACs that the agent reports, and those of the host's bridges that are uplinks,
// which are known without an agent.
func (r *uplinkResolver) hostMACs() (macs []model.MAC) {
	add := func(text string) {
		mac, err := model.ParseMAC(text)
		if err == nil && !mac.IsZero() && !mac.IsMulticast() && !slices.Contains(macs, mac) && len(macs) < maxHostMACs {
			macs = append(macs, mac)
		}
	}
	reported, _ := r.root.Key("external_ids", externalids.AgentMACs)
	for text := range strings.FieldsSeq(reported) {
		add(text)
	}
	for _, b := range r.hostBridges {
		for _, port := range r.rows(r.bridges[b.Name], "ports", tablePort) {
			for _, i := range r.rows(port, "interfaces", tableInterface) {
				if ovsdb.Atom[string](i, "type") == "internal" {
					add(ovsdb.Atom[string](i, "mac_in_use"))
				}
			}
		}
	}
	slices.SortFunc(macs, func(a, b model.MAC) int { return bytes.Compare(a[:], b[:]) })
	return macs
}

func (v *view) uplinkReports() uplinks.Reports {
	text, _ := v.root.Key("external_ids", externalids.AgentUplinks)
	return uplinks.Decode(text)
}

// attach returns the port, if any, that joins a physical bridge to its uplink. It may rename the
// bridge. A port that exists stays, also while its uplink is away, as during a boot.
func (r *uplinkResolver) attach(b *bridges.Bridge, intf string) []bridges.Port {
	host := intf // the name of the host's bridge, if there is one
	if r.yieldsName(b, intf) {
		if r.contains(b.Name, intf) || r.bridges[b.Name] == nil && r.exists(uplinks.Patch(b.Name).Inner) {
			host = b.Name
		}
		b.Name = bridges.AlternateName(b.Name)
	}
	report, patch, veth := r.reports[intf], uplinks.Patch(host), uplinks.Veth(intf)
	patchPort := []bridges.Port{{Name: patch.Inner, Type: "patch", Peer: patch.Outer}}
	switch row := r.bridges[host]; {
	case row != nil && r.made(row):
		r.refuse(b, intf, fmt.Sprintf("uplink %s is a bridge that kvnet has made: name a NIC or a bridge of the host", intf))
		return nil
	case row != nil:
		r.hostBridges = append(r.hostBridges, bridges.Bridge{Name: host, Physical: true, Ports: []bridges.Port{{Name: patch.Outer, Type: "patch", Peer: patch.Inner}}})
		r.shared = true
		if host == intf || r.interfaces[intf] == nil {
			r.links = append(r.links, Interface{Name: intf, Bridge: host, Up: r.carrier(row)})
		}
		return patchPort
	case r.exists(intf):
		r.shared = r.shared || report.Shared || slices.Contains(r.addressedBridges(), r.bridges[b.Name])
		return []bridges.Port{{Name: intf}}
	case report.Kind == uplinks.LinuxBridge && report.Refusal == "",
		report.Kind != uplinks.Device && r.exists(veth.Inner):
		r.shared = true
		r.links = append(r.links, Interface{Name: intf, Bridge: b.Name, Up: !report.NoCarrier && linkUp(r.interfaces[veth.Inner])})
		return []bridges.Port{{Name: veth.Inner}}
	case r.exists(patch.Inner) && (report.Kind != uplinks.Device || host != intf):
		r.shared = true
		r.refuse(b, intf, fmt.Sprintf("the host's bridge %s is gone: create it again, or remove the uplink %s from phyIntfs", host, intf))
		return patchPort
	}
	if reason := r.refusal(intf); reason != "" {
		r.refuse(b, intf, reason)
		return nil
	}
	return []bridges.Port{{Name: intf}}
}

// refusal says why a device must not become a port. Without an agent nothing is known against it.
func (r *uplinkResolver) refusal(intf string) string {
	version, hasAgent := r.root.Key("external_ids", externalids.Agent)
	switch report, reported := r.reports[intf]; {
	case report.Refusal != "":
		return clip(report.Refusal)
	case report.Kind == uplinks.Device || !hasAgent && r.reports == nil:
		return ""
	case reported:
		return fmt.Sprintf("uplink %s is neither a device nor a bridge that can be attached", intf)
	}
	return fmt.Sprintf("uplink %s waits until the host's agent (version %s) reports that the host has no "+
		"address on it: check that the agent runs, and is as new as the servers", intf, clip(version))
}

func (r *uplinkResolver) refuse(b *bridges.Bridge, intf, reason string) {
	r.problems = append(r.problems, newProblem(b.Name, reason))
	r.links = append(r.links, Interface{Name: intf})
}

// yieldsName reports whether br-NAME is left to the host. A gateway's physical bridge forwards
// nothing until its controller has written rules, so the host must not depend on it.
func (r *uplinkResolver) yieldsName(b *bridges.Bridge, intf string) bool {
	if alternate := r.bridges[bridges.AlternateName(b.Name)]; intf == b.Name || alternate != nil && r.made(alternate) {
		return true
	}
	row := r.bridges[b.Name]
	return len(b.Controllers) > 0 && row != nil && !r.made(row) &&
		len(r.activeControllers(row)) == 0 && ovsdb.Atom[string](row, "fail_mode") != "secure"
}

// exists reports whether a port or an interface has a name.
func (v *view) exists(name string) bool { return v.ports[name] != nil || v.interfaces[name] != nil }

// contains reports whether a bridge has a port or an interface of some name.
func (v *view) contains(bridge, member string) bool {
	port := v.ports[member]
	if i := v.interfaces[member]; i != nil {
		port = v.portOf[i.ID]
	}
	return port != nil && name(v.bridgeOf[port.ID]) == bridge
}

// activeControllers are those that the bridge connects to.
func (v *view) activeControllers(bridge *ovsdb.Record) []*ovsdb.Record {
	return slices.DeleteFunc(v.rows(bridge, "controller", tableController), func(c *ovsdb.Record) bool {
		return strings.HasPrefix(ovsdb.Atom[string](c, "target"), "p")
	})
}

// nics returns the interfaces of a bridge that lead to a physical network: its devices, but for those of VMs.
func (v *view) nics(bridge *ovsdb.Record) (out []*ovsdb.Record) {
	for _, port := range v.rows(bridge, "ports", tablePort) {
		for _, i := range v.rows(port, "interfaces", tableInterface) {
			_, hasID := i.Key("external_ids", externalids.InterfaceID)
			_, ofPod := port.Key("external_ids", "contPodUid")
			if slices.Contains([]string{"", "system", "dpdk", "afxdp"}, ovsdb.Atom[string](i, "type")) && !hasID && !ofPod && !uplinks.IsVeth(name(i)) {
				out = append(out, i)
			}
		}
	}
	return out
}

// carrier is true for a bridge without NICs too: its network ends at the host, or lies behind another bridge.
func (v *view) carrier(bridge *ovsdb.Record) bool {
	nics := v.nics(bridge)
	return len(nics) == 0 || slices.ContainsFunc(nics, linkUp)
}

// linkUp takes nil for an interface that is down.
func linkUp(i *ovsdb.Record) bool { return i != nil && ovsdb.Atom[string](i, "link_state") == "up" }

// expireReport returns what deletes the agent's report if a device in it is about to be detached. The
// host may then use the device, and an agent that is not running would not say so.
func expireReport(m marker, v *view, want []bridges.Bridge) []ovsdb.Operation {
	for intf := range v.uplinkReports() {
		wanted := func(b bridges.Bridge) bool { return slices.Contains(b.Ports, bridges.Port{Name: intf}) }
		if port := v.ports[intf]; port != nil && m.made(port) && !slices.ContainsFunc(want, wanted) {
			return []ovsdb.Operation{ovsdb.Mutate(tableRoot, []ovsdb.Mutation{{Column: "external_ids", Mutator: "delete", Value: ovsdb.Of(externalids.AgentUplinks)}})}
		}
	}
	return nil
}
