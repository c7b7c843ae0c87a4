package network

import (
	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/announce"
	"kvnet/handlers/internal/rule"
	"kvnet/handlers/internal/waitfor"
	"kvnet/model"
	"kvnet/southbound/flow"
)

// overlay connects a tunnel network to the gateway of its router.
func overlay(set *rule.Set, site handlers.Site, n *model.Network) {
	db := set.View()
	t := handlers.TunnelOf(db, n.ID)
	data := handlers.DataAddress(db, site.Hostname)
	switch {
	case set.WaitFor(t.Problem):
		return
	case site.Tunnel == 0:
		set.WaitFor(waitfor.TunnelBridge(site.Hostname))
		return
	case !data.Is4():
		set.WaitFor(waitfor.DataAddress(site.Hostname))
		return
	}
	admitTunnel(set, site, n, t)
	inSegment := handlers.TunnelSegment(t.Segment).Exactly()
	toGateway := t.To(data)
	for _, e := range handlers.EndpointsOf(db, n.ID) {
		toRouter := set.On(e.DPID).In(flow.TableForward, flow.PrioritySpecific).Registers(inSegment).ToMAC(site.MAC)
		if e.Worker == site.Hostname {
			toRouter.Goto(flow.TableOutput)
		} else {
			toRouter.Do(toGateway...)
		}
	}
	if db.Family().Has(n.GatewayIP) {
		set.Add(site.EchoRules(n.GatewayIP)...) // for the router's other networks
	}
}

// onWorkers answers ARP and pings for the gateway address of a tunnel network. That needs no gateway, as routing on workers
// needs none. Neither do the rules for the router's marker, which so are in place before it comes to a combined node.
func onWorkers(set *rule.Set, mac model.MAC, n *model.Network) {
	db := set.View()
	t := handlers.TunnelOf(db, n.ID)
	if t.Problem != nil {
		return
	}
	segment := handlers.TunnelSegment(t.Segment)
	for _, ip := range handlers.GatewayAddressesOf(db, n) {
		advertise := handlers.ARPResponder{IP: ip, MAC: mac, SourceLast: true}.Rule().Actions
		reply := append(act.EchoReply(mac, ip), act.Output(flow.InPort))
		for _, s := range handlers.SwitchesOf(db, n.ID) {
			fromVMs := set.On(s.DPID).In(flow.TableServices, flow.PriorityException).Registers(segment.Exactly())
			// The announcement tells the VMs when the address comes to a router with another MAC.
			fromVMs.Solicitation(ip).Announce(announce.OnWorker(s, segment, mac, n.ID, ip)).Do(advertise...)
			fromVMs.EchoRequest().ICMPCode(0).ToIP(ip).Do(reply...)
		}
	}
	if handlers.HasCombinedNodes(db) {
		marker := handlers.MarkerRules(mac, segment)
		for _, e := range handlers.EndpointsOf(db, n.ID) {
			set.On(e.DPID).Add(marker...)
		}
	}
}
