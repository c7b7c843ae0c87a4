package isolation

import (
	"fmt"
	"net/http"
	"strconv"

	"kvnet/integration/lab"
	"kvnet/integration/server"
)

type object = map[string]any

func (w *world) create(kind string, body object) {
	w.t.Helper()
	w.Must(w.ctx, http.MethodPost, server.NetworkingPath+"/"+kind, body)
}

// createNodes gives the nodes the test's uplinks instead of the lab's.
func (w *world) createNodes() {
	body := w.NodeBody()
	for i := range body.Nodes {
		n := &body.Nodes[i]
		uplink := n.PhysIntfs[0]
		n.PhysIntfs = nil
		for _, lan := range physicalNetworks(n.Hostname) {
			uplink.Network, uplink.Intf = lan, uplinkName(n.Hostname, lan)
			uplink.PhysBridge = lab.BridgeDPID(n.Hostname, "br-"+lan).String()
			n.PhysIntfs = append(n.PhysIntfs, uplink)
		}
	}
	w.Must(w.ctx, http.MethodPost, server.NodePath, body)
	for _, n := range body.Nodes {
		w.WaitNode(w.ctx, n.Hostname, "COMPLETE", "")
	}
}

func (w *world) createNetwork(n *network) {
	body := object{"networkId": n.id, "name": n.id, "type": n.kind, "mtu": 1400, "cidr": n.cidr, "gatewayIp": n.address(gatewayHost),
		"defaultRoute": true, "ipPool": object{"start": n.address(firstVMHost), "end": n.address(virtualHost - 1)}}
	if n.segment != 0 {
		body["segmentId"] = strconv.Itoa(n.segment)
	}
	if n.isTunnel() {
		body["dedicatedBridge"] = n.dedicated
	} else {
		body["physicalNetwork"] = n.physical
	}
	w.create("network", body)
}

func (w *world) createGroup(g *group) {
	rules := []object{}
	for i, r := range g.rules {
		body := object{"id": fmt.Sprint(g.id, i), "securityGroupId": g.id, "direction": r.direction}
		if r.udpPort != 0 {
			body["protocol"], body["portRangeMin"], body["portRangeMax"] = "UDP", r.udpPort, r.udpPort
		}
		if r.prefix.IsValid() {
			body["remoteIpPrefix"] = r.prefix
		}
		if r.remote != nil {
			body["remoteGroupId"] = r.remote.id
		}
		rules = append(rules, body)
	}
	w.create("security-group", object{"id": g.id, "name": g.id, "rules": rules})
}

func (w *world) createPort(p *port) {
	groups := []string{}
	for _, g := range p.groups {
		groups = append(groups, g.id)
	}
	w.create("port", object{"vmName": p.name, "networkId": p.network.id, "macAddress": p.mac.String(), "ipAddress": p.ip,
		"securityGroups": groups, "allowedAddresses": p.allowed})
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
	w.create("router", object{"name": r.name, "routes": routes, "mac": r.configured.String(), "enableSnat": true, "internal": internal,
		"external": object{"ip": r.snat, "network": outside.id}, "peerRouter": object{"ip": lab.PeerIP, "mac": lab.PeerMAC}})
}

func (w *world) createFloatingIP(p *port) {
	w.create("floating-ip", object{"id": p.name, "routerName": p.network.router.name, "networkName": outside.id,
		"floatingIp": p.floating, "vmName": p.name, "fixedIp": p.ip})
}
