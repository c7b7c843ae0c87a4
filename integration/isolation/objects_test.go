package isolation

import (
	"net/http"
	"net/netip"
	"slices"

	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/model"
)

type object = map[string]any

// createNodes gives the nodes the test's uplinks instead of the lab's.
func (w *world) createNodes() {
	body := w.NodeBody()
	for i := range body.Nodes {
		n := &body.Nodes[i]
		if n.Hostname == foreignNode {
			n.DataIP = lab.DataIP(1-w.Tunnels, w.HostNumber(foreignNode)).String()
		}
		uplink := n.PhysIntfs[0]
		n.PhysIntfs = nil
		for _, lan := range w.topology.physicalNetworks(n.Hostname) {
			uplink.Network, uplink.Intf = lan, uplinkName(n.Hostname, lan)
			uplink.PhysBridge = lab.BridgeDPID(n.Hostname, "br-"+lan).String()
			n.PhysIntfs = append(n.PhysIntfs, uplink)
		}
	}
	w.Must(w.ctx, http.MethodPost, server.NodePath, body)
	w.WaitHealthy(w.ctx)
}

func (w *world) createNetworksAndGroups() {
	w.createNetwork(outside)
	for _, n := range w.topology.networks {
		w.createNetwork(n)
	}
	for _, g := range w.topology.groups {
		w.createGroup(g)
	}
}

// createPortsAndRouters also creates their floating IPs and load balancers.
func (w *world) createPortsAndRouters() {
	for _, p := range w.topology.ports {
		w.createPort(p)
	}
	for _, r := range w.topology.routers {
		w.createRouter(r)
	}
	for _, p := range w.topology.ports {
		if p.floating.IsValid() {
			w.createFloatingIP(p)
		}
	}
	for _, n := range w.topology.networks {
		if n.member != nil {
			w.createLoadBalancer(n)
		}
	}
	w.createForwards()
}

func (w *world) createNetwork(n *network) {
	if n.plain {
		body := testbed.PlainBody(n.id, n.segment)
		body["type"] = n.kind
		w.create("network", body)
		return
	}
	body := testbed.Network{ID: n.id, CIDR: n.cidr.String(), Type: model.NetworkType(n.kind), Segment: uint32(n.segment), MTU: 1400}.Body()
	body["ipPool"] = object{"start": n.address(firstVMHost), "end": n.address(virtualHost - 1)}
	if n.isTunnel() {
		body["dedicatedBridge"] = n.dedicated
	} else {
		body["physicalNetwork"] = n.physical
	}
	if n.vni != 0 {
		body["evpn"] = object{"vni": n.vni}
	}
	if n.cluster {
		body["clusterIngress"] = true
	}
	if n.names {
		body["dnsDomain"], body["dnses"] = domain, []netip.Addr{nameServer}
	}
	if n == outside {
		body["floatingPool"] = object{"start": floatingPool.address(1), "end": floatingPool.address(254)}
		body["distributedFloatingIps"] = w.topology.distributed
	}
	mode := n.mode
	if n == outside {
		mode = modeExternal
		body["routedPrefixes"] = append(prefixes6(routedPrefixes), routedPrefixes...)
	}
	if mode != ipv4Only {
		body["cidr6"], body["gatewayIp6"], body["ipv6Mode"] = prefix6(n.cidr), address6(n.address(gatewayHost)), mode
	}
	w.create("network", body)
}

func (w *world) createGroup(g *group) {
	var rules []object
	for i, r := range slices.Concat(g.rules, g.rules6) {
		body := object{"direction": r.direction}
		if i >= len(g.rules) {
			body["etherType"] = "IPv6"
		}
		if r.udpPort != 0 {
			body["protocol"], body["portRangeMin"], body["portRangeMax"] = "UDP", r.udpPort, r.udpPort
		}
		if r.prefix.IsValid() {
			body["remoteIpPrefix"] = r.prefix
		}
		if r.cluster {
			body["cluster"] = true
		}
		if r.remote != nil {
			body["remoteGroupId"] = r.remote.id
		}
		rules = append(rules, body)
	}
	body := testbed.GroupBody(g.id, rules...)
	if g.log != "" {
		body["log"] = g.log
	}
	if g.audit {
		body["audit"] = true
	}
	w.create("security-group", body)
}

func (w *world) createPort(p *port) {
	groups := []string{}
	for _, g := range p.groups {
		groups = append(groups, g.id)
	}
	var nested []string
	for _, m := range p.macs()[1:] {
		nested = append(nested, m.String())
	}
	w.create("port", object{"vmName": p.name, "networkId": p.network.id, "macAddress": p.mac.String(), "ipAddress": p.ip,
		"securityGroups": groups, "allowedAddresses": slices.Concat(p.allowed, p.allowed6), "allowedMacs": nested})
}

func (w *world) createRouter(r *router) {
	var internal []string
	for _, n := range w.topology.networks {
		if n.router == r {
			internal = append(internal, n.id)
		}
	}
	routes := []object{}
	if r.nexthop != nil {
		routes = append(routes, object{"destination": behindVM, "nexthop": r.nexthop.ip})
	}
	if p := r.nexthop6(); p != nil {
		routes = append(routes, object{"destination": prefix6(behindVM), "nexthop": p.ip6()})
	}
	body := object{"name": r.name, "gateway": r.gateway, "routes": routes, "mac": r.configured.String(), "enableSnat": true, "internal": internal,
		"routeExternal": r.routeExternal, "external": object{"ip": r.snat, "network": outside.id}, "peerRouter": object{"ip": lab.PeerIP, "mac": lab.PeerMAC}}
	if r.routeExternal6 {
		body["routeExternal6"] = true
	}
	if r.name == w.topology.vrf {
		body["evpn"] = object{"vni": routedVNI, "cidrs": []netip.Prefix{vrfCIDR, prefix6(vrfCIDR)}}
	}
	var peerings []object
	for _, x := range w.topology.peeringsOf(r) {
		peerings = append(peerings, x.body())
	}
	if peerings != nil {
		body["peerings"] = peerings
	}
	w.create("router", body)
}

func (w *world) createLoadBalancer(n *network) {
	body := object{"name": n.id, "networkId": n.id, "vip": n.address(vipHost), "members": []any{n.member.ip},
		"rules": []object{{"protocol": "UDP", "portRangeMin": udpPorts[0], "portRangeMax": udpPorts[0]}}, "preserveClientAddress": n.preserves}
	if n.mode.isServed() {
		body["vip6"] = "auto"
	}
	w.create("loadbalancer", body)
}

func (w *world) createFloatingIP(p *port) {
	w.create("floating-ip", object{"id": p.name, "routerName": p.network.router.name, "networkName": outside.id,
		"floatingIp": p.floating, "vmName": p.name, "fixedIp": p.ip})
}
