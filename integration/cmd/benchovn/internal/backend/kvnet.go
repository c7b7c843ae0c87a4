package backend

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"strconv"
	"sync"

	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/model"
)

// writers is the number of concurrent requests in a batch. The REST API has no batch request.
const writers = 8

type object = map[string]any

type kvnet struct {
	server *server.Server
	// internal holds the networks of each router, because a PUT replaces the list.
	internal  map[tenant][]string
	dualStack bool
	// gateway keeps the routers off a worker that is a gateway too. If it is empty, kvnet chooses.
	gateway string
}

// StartKvnet starts a server, which stops with the lab, and registers the nodes.
func StartKvnet(ctx context.Context, l *lab.Bare, binary string, dualStack bool, mode FloatingMode) (Backend, error) {
	bed, err := testbed.OnBare(ctx, l, server.Config{Binary: binary, Name: "bench", SecurityGroups: server.Default}, 0)
	if err != nil {
		return nil, err
	}
	if err := bed.Register(ctx, nodeBody(l)); err != nil {
		return nil, err
	}
	k := &kvnet{server: bed.Servers[0], internal: map[tenant][]string{}, dualStack: dualStack}
	external := testbed.External.Body()
	if mode != Centralized {
		external["distributedFloatingIps"] = true
		k.gateway = Gateway
	}
	return k, k.post(ctx, "network", k.withIPv6(network6(PeerIP6, model.ModeExternal), external))
}

func nodeBody(l *lab.Bare) lab.NodeBody {
	body := l.NodeBody()
	for i := range body.Nodes {
		// The only physical network is the gateway's external one, as for OVN.
		body.Nodes[i].PhysIntfs = body.Nodes[i].PhysIntfs[1:]
	}
	absent := body.Nodes[len(body.Nodes)-1]
	absent.Hostname, absent.ManagementIP, absent.DataIP = Absent, lab.ManagementIP(l.Management, absentHost).String(), lab.DataIP(l.Tunnels, absentHost).String()
	absent.IntegrationBridge, absent.TunnelBridge = lab.BridgeDPID(Absent, lab.BrInt).String(), lab.BridgeDPID(Absent, lab.BrTun).String()
	body.Nodes = append(body.Nodes, absent)
	return body
}

// post creates objects of one kind concurrently.
func (k *kvnet) post(ctx context.Context, kind string, bodies ...object) error {
	var wg sync.WaitGroup
	errs := make([]error, min(writers, len(bodies)))
	for w := range errs {
		wg.Go(func() {
			for i := w; i < len(bodies) && errs[w] == nil; i += writers {
				errs[w] = k.server.Write(ctx, http.MethodPost, server.NetworkingPath+"/"+kind, bodies[i])
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

func (k *kvnet) Create(ctx context.Context, o Objects) error {
	if err := k.createNetworks(ctx, o.Networks); err != nil {
		return err
	}
	var ports []object
	for _, p := range o.Ports {
		ports = append(ports, testbed.PortBody(p.Name(), p.Network.name(), p.MAC(), p.IP().String(), p.Worker, p.Network.tenant().group()))
	}
	if err := k.post(ctx, "port", ports...); err != nil {
		return err
	}
	if p := o.Floating; p != nil {
		if err := k.post(ctx, "floating-ip", object{
			"id": "fip", "routerName": p.Network.tenant().router(), "networkName": "external",
			"floatingIp": FloatingIP, "fixedIp": p.IP(), "vmName": p.Name(),
		}); err != nil {
			return err
		}
	}
	if o.Members != nil {
		return k.post(ctx, "loadbalancer", k.balancerBody(o.Members))
	}
	return nil
}

func (k *kvnet) createNetworks(ctx context.Context, networks []Network) error {
	var groups, bodies, routers []object
	changed := map[tenant]bool{} // true: the tenant is new
	for _, n := range networks {
		t := n.tenant()
		changed[t] = changed[t] || n.first()
		k.internal[t] = append(k.internal[t], n.name())
		bodies = append(bodies, k.withIPv6(network6(n.Gateway6(), model.ModeDHCPv6), object{
			"networkId": n.name(), "name": n.name(), "type": "GENEVE", "segmentId": strconv.Itoa(1000 + int(n)), "dedicatedBridge": false,
			"mtu": MTU, "cidr": n.cidr(), "gatewayIp": n.gatewayIP(), "defaultRoute": true,
			"ipPool": object{"start": n.address(10), "end": n.address(10 + MaxPortsPerNetwork)},
		}))
	}
	if err := k.post(ctx, "network", bodies...); err != nil {
		return err
	}
	for t, isNew := range changed {
		router := k.withIPv6(object{"routeExternal6": true}, object{
			"name": t.router(), "mac": t.mac(), "enableSnat": true, "internal": k.internal[t],
			"external": object{"ip": t.snatIP(), "network": "external"}, "peerRouter": object{"ip": lab.PeerIP, "mac": lab.PeerMAC},
		})
		if k.gateway != "" {
			router["gateway"] = k.gateway
		}
		if isNew {
			groups, routers = append(groups, k.groupBody(t.group())), append(routers, router)
		} else if err := k.server.Write(ctx, http.MethodPut, server.ObjectPath("router", t.router()), router); err != nil {
			return err
		}
	}
	if err := k.post(ctx, "security-group", groups...); err != nil {
		return err
	}
	return k.post(ctx, "router", routers...)
}

func (k *kvnet) SetMembers(ctx context.Context, members []Port) error {
	return k.server.Write(ctx, http.MethodPut, server.ObjectPath("loadbalancer", "web"), k.balancerBody(members))
}

func (k *kvnet) Publish(ctx context.Context, members []Port, restricted Port) error {
	balancer := k.balancerBody(members)
	balancer["healthCheck"] = object{"type": "TCP", "port": ServicePort}
	return errors.Join(
		k.server.Write(ctx, http.MethodPut, server.ObjectPath("loadbalancer", "web"), balancer),
		k.post(ctx, "firewall-policy", object{
			"name": "deny", "action": "Deny", "priority": 100, "ports": []string{restricted.MAC()},
			"rules": []object{{"direction": "egress", "remoteIpPrefix": deniedPrefix}},
		}),
		k.post(ctx, "floating-ip", object{
			"id": "web", "routerName": vipNetwork.tenant().router(), "networkName": "external", "floatingIp": PublicVIP, "fixedIp": VIP,
		}))
}

func (k *kvnet) groupBody(id string) object {
	rules := []object{
		{"direction": "egress"},
		{"direction": "ingress", "remoteGroupId": id},
		{"direction": "ingress", "protocol": "TCP", "portRangeMin": ServicePort, "portRangeMax": ServicePort},
	}
	if k.dualStack {
		for _, r := range rules {
			rules = append(rules, k.withIPv6(object{"etherType": "IPv6"}, maps.Clone(r)))
		}
	}
	return testbed.GroupBody(id, rules...)
}

func (k *kvnet) balancerBody(members []Port) object {
	var addresses []string
	for _, m := range members {
		addresses = append(addresses, m.IP().String())
	}
	return k.withIPv6(object{"vip6": "auto"}, object{
		"name": "web", "vip": VIP, "networkId": vipNetwork.name(), "members": addresses,
		"rules": []object{{"protocol": "TCP", "portRangeMin": ServicePort, "portRangeMax": ServicePort}},
	})
}
