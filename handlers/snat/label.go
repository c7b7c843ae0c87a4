package snat

import (
	"hash/crc32"
	"net/netip"

	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// A conntrack entry outlives its VM for as long as the server sends, and would lead to the next holder of the address.
// So each packet that leaves writes its sender's label into ct_label, and a response passes only while a port has that
// label. A flush for each freed address would read the host's whole conntrack table.
//
// Entries without a label pass. They are of hosts behind a static route, or of rules that wrote none.

// noHolder is the label of an internal address that no port has. A deleted VM sends from one until its worker has the
// new rules, and must not leave its entries without a label.
const noHolder = 1

// priorityAllowed and the length of a prefix give the priority of an allowed one in flow.TableGwSenderLabel.
const priorityAllowed = flow.PriorityGeneral + 1

// Translate returns the actions that give a VM's packet the SNAT address, and commit its connection.
func Translate(site handlers.Site) []flow.Action {
	return []flow.Action{loadLabel, gateway{Site: site}.translate()}
}

// TranslateResponse returns the action that gives a response its VM's address back. The response continues in
// flow.TableGwDrop, unless the VM has given up that address.
func TranslateResponse(site handlers.Site) flow.Action {
	return act.Translate(site.Zone, flow.TableGwReadLabel)
}

// loadLabel must precede gateway.translate, while the packet has its VM's address and the router's MAC.
var loadLabel = act.Resubmit(flow.TableGwSenderLabel)

var admit = act.Resubmit(flow.TableGwDrop)

// checkLabels writes the rules that all routers of a gateway share.
func (g gateway) checkLabels() {
	read := flow.Move{From: flow.FieldCTLabel, To: reg.SNATLabel.Field(), Bits: 32}
	g.ip.In(flow.TableGwReadLabel, flow.PriorityGeneral).After(read).Goto(flow.TableGwCheckLabel)
	g.ip.In(flow.TableGwCheckLabel, flow.PriorityGeneral).If(reg.SNATLabel.Is(0)).Do(admit)
	g.ip.In(flow.TableGwCheckLabel, 0).Drop()
}

// labelFreeAddresses writes the rules for the senders in a router's networks that labelConnections does not cover.
func (g gateway) labelFreeAddresses(internal []netip.Prefix) {
	for _, prefix := range internal {
		g.toRouter.In(flow.TableGwSenderLabel, flow.PriorityGeneral).From(prefix).Do(reg.SNATLabel.Is(noHolder).Load())
	}
}

// labelConnections writes a gateway's rules for the addresses of a port.
func (x exit) labelConnections(db state.View, gateway rule.Draft, p *model.Port) {
	// A response for a virtual address whose holder is unknown must pass, because it makes the router look for that.
	for _, allowed := range handlers.AllowedPrefixes(p) {
		if !allowed.Overlaps(x.prefix) {
			continue
		}
		if allowed.Bits() < x.prefix.Bits() {
			allowed = x.prefix
		}
		gateway.In(flow.TableGwSenderLabel, priorityAllowed+uint16(allowed.Bits())).ToMAC(x.mac).From(allowed).Do(reg.SNATLabel.Is(0).Load())
	}
	write := func(ip netip.Addr, holder uint32) {
		label := reg.SNATLabel.Is(max(holder^handlers.AddressBits(ip), noHolder+1))
		gateway.In(flow.TableGwSenderLabel, flow.PrioritySpecific).ToMAC(x.mac).FromIP(ip).Do(label.Load())
		gateway.In(flow.TableGwCheckLabel, flow.PrioritySpecific).IP().If(label).Do(admit)
	}
	if ip := handlers.OwnAddress(db, p); ip.IsValid() {
		write(ip, handlers.PortMark(p))
	}
	// The connections of a virtual address follow it to the other VMs of its team.
	for _, ip := range handlers.VirtualAddresses(db, p) {
		write(ip, crc32.ChecksumIEEE([]byte(p.NetworkID+"/"+p.Origin.Namespace)))
	}
}
