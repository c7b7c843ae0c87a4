// Package guest tests with real packets whether a VM uses the MAC and the address of its port. No rule shows that:
// the rules of a guest with a wrong static address are all in order.
package guest

import (
	"fmt"
	"net/netip"
	"slices"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/diagnosis"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
	"kvnet/southbound/tap"
)

var requester = model.MAC{0x02, 0x6b, 0x78, 0, 0, 1}

// Test is the part of an experiment that concerns one VM.
type Test struct {
	db   state.View
	port *model.Port
	ip   netip.Addr
	// The indexes of its taps.
	responses, drops int
}

// Add has an experiment request the MAC for the port's address of a family, and see what port security drops meanwhile.
// ok is false if the port has no such address or no interface.
func Add(x *tap.Experiment, db state.View, p *model.Port, f model.Family) (t Test, ok bool) {
	attachments, _ := handlers.Attachments(db, p)
	i := slices.IndexFunc(attachments, func(a handlers.Attachment) bool { return !a.Target && a.Interface != "" })
	inFamily := db.In(f).Port(p.MAC)
	if i < 0 || inFamily == nil || !inFamily.IP.IsValid() {
		return t, false
	}
	sw := attachments[i].Switch.DPID
	intf := db.SwitchPort(sw, attachments[i].Interface)
	if intf == nil || !intf.Enabled {
		return t, false
	}
	t = Test{db: db, port: p, ip: inFamily.IP, responses: len(x.Taps), drops: len(x.Taps) + 1}
	port := flow.NumberedPort(intf.Number)
	x.Probes = append(x.Probes, tap.Probe{Switch: sw, Actions: []flow.Action{flow.Output{Port: port}}, Frame: Request(requester, t.ip)})
	x.Taps = append(x.Taps,
		flow.Rule{Switch: sw, Match: flow.Match{InPort: port, EthDst: requester}},
		flow.Rule{Switch: sw, Table: flow.TableDrops, Match: handlers.SubjectOf(p.MAC).Match(Dropped)})
	return t, true
}

// Dropped matches what port security has dropped, in flow.TableDrops.
var Dropped = flow.Match{Registers: flow.Register(handlers.RegDirection, handlers.DirectionForged)}

// Request returns the frame that asks who has an address, without claiming one.
func Request(from model.MAC, ip netip.Addr) []byte {
	if ip.Is4() {
		return packet.ProbeFrame(from, packet.Broadcast, ip)
	}
	return packet.ResolveFrame(from, model.WithMAC(model.LinkLocal, from), ip)
}

// Source returns the MAC that a frame comes from, and the sender's address if it is ARP or IP.
func Source(frame []byte) (model.MAC, netip.Addr) {
	if a, err := packet.ParseARP(frame); err == nil {
		return a.SenderMAC, a.SenderIP
	}
	d, _ := packet.ParseIP(frame)
	return d.Link.Src, d.Src
}

// Responds reports whether the guest has responded for its address, with its port's MAC.
func (t Test) Responds(seen tap.Seen) bool {
	return slices.ContainsFunc(seen[t.responses], func(frame []byte) bool {
		mac, _ := Source(frame)
		return mac == t.port.MAC
	})
}

// Mismatch says from which MAC or address that its port lacks the guest has sent. It is empty if none was seen.
func (t Test) Mismatch(seen tap.Seen) string {
	for _, frame := range slices.Concat(seen[t.responses], seen[t.drops]) {
		mac, ip := Source(frame)
		var sends, has fmt.Stringer
		switch own := t.db.In(model.FamilyOf(ip)).Port(t.port.MAC); {
		case !ip.IsValid():
			continue
		case slices.Contains(handlers.AllowedMACs(t.db, t.port), mac):
			continue // a machine inside the VM
		case mac != t.port.MAC && isFromIdleInterface(frame) && (t.InPod() || t.Responds(seen)):
			continue // the pod's own interfaces
		case mac != t.port.MAC:
			sends, has = mac, t.port.MAC
		case ip.IsUnspecified() || ip.IsLinkLocalUnicast() || t.port.Allows(ip) || own == nil || !own.IP.IsValid() || ip == own.IP:
			continue // dropped for another reason, or what guests send by themselves
		default:
			sends, has = ip, own.IP
		}
		return fmt.Sprintf("%s sends from %s, but its port has %s, so port security drops the packets", model.Workload(diagnosis.VMName(t.port)), sends, has)
	}
	return ""
}

// InPod reports whether the VM runs in a launcher pod, whose own interfaces send through the VM's port too.
func (t Test) InPod() bool { return t.port.Origin != model.Origin{} }

// isFromIdleInterface reports whether Linux sends such a frame from an interface without an address, to solicit
// routers or to report its groups.
func isFromIdleInterface(frame []byte) bool {
	const igmp = 2
	d, _ := packet.ParseIP(frame)
	return d.Src.Is6() && !d.Src.IsGlobalUnicast() || d.Src.IsUnspecified() && d.Protocol == igmp
}

// Silence says that the guest does not respond.
func (t Test) Silence() string {
	return fmt.Sprintf("%s does not respond to a request for the MAC of %s", model.Workload(diagnosis.VMName(t.port)), t.ip)
}
