package bench

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"path"
	"strconv"
	"strings"

	"kvnet/integration/bench/internal/sim"
	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/model"
)

// fleetGateways is the number of dedicated gateways in a site without agents.
const fleetGateways = 2

// egressBase begins the default prefix of the node egress.
const egressBase = 169<<24 | 254<<16 | 192<<8

func (s *site) dedicatedGateways() int {
	if s.hasAgents() {
		return 0
	}
	return fleetGateways
}

// startHost starts the i-th host, and returns the body of its node.
func (s *site) startHost(ctx context.Context, i int) (n map[string]any, err error) {
	name, ip := worker(i-s.dedicatedGateways()), hostAddress(i)
	n = map[string]any{"type": model.NodeWorker, "managementIp": ip, "dataIp": ip}
	switch {
	case i < s.dedicatedGateways():
		name, n["type"], n["gatewayBridgeName"] = lab.GatewayName(1+i), model.NodeGateway, "external"
		n["phyIntfs"] = []any{map[string]any{"network": "external", "intf": "eth1", "physBridgeId": lab.BridgeDPID(name, lab.BrExternal).String()}}
		s.gateways = append(s.gateways, name)
	case i < s.egressWorkers:
		n["enableGateway"] = true
		n["gatewayBridgeName"] = model.NodeEgress
		n["phyIntfs"] = []any{map[string]any{"network": model.NodeEgress, "intf": model.NodeEgress}}
		s.gateways = append(s.gateways, name)
	}
	n["hostname"] = name
	n["integrationBridge"], n["tunnelBridge"] = lab.BridgeDPID(name, lab.BrInt).String(), lab.BridgeDPID(name, lab.BrTun).String()
	var config sim.HostConfig
	if s.hasAgents() {
		if config, err = s.prepareHost(name, i); err != nil {
			return nil, err
		}
	}
	h, err := sim.StartHost(ctx, s.schema, ip, config)
	if err == nil {
		s.hosts[name] = h
	}
	return n, err
}

// addNodes starts and registers the hosts from first up to end.
func (s *site) addNodes(ctx context.Context, first, end int) error {
	var nodes []map[string]any
	for i := first; i < end; i++ {
		n, err := s.startHost(ctx, i)
		if err != nil {
			return err
		}
		nodes = append(nodes, n)
	}
	return s.leader.Write(ctx, http.MethodPost, server.NodePath, map[string]any{"nodes": nodes})
}

// startFleet starts a server, the gateways and some workers, and creates the external network.
func (s *site) startFleet(ctx context.Context, workers int) error {
	if err := s.startCluster(ctx); err != nil {
		return err
	}
	if err := s.addNodes(ctx, 0, s.dedicatedGateways()+workers); err != nil {
		return err
	}
	external := network(externalNet, "172.16.0")
	external["cidr"] = "172.16.0.0/16"
	if s.hasAgents() {
		external = network(externalNet, "169.254.192")
		external["cidr"] = netip.PrefixFrom(address(egressBase, 0), 18)
		external["physicalNetwork"] = model.NodeEgress
	}
	return s.create(ctx, resource{"network", externalNet, external})
}

// resource is an object of the REST interface.
type resource struct {
	kind, key string
	body      map[string]any
}

func (s *site) create(ctx context.Context, resources ...resource) error {
	for _, r := range resources {
		if err := s.leader.Write(ctx, http.MethodPost, server.NetworkingPath+"/"+r.kind, r.body); err != nil {
			return err
		}
	}
	return nil
}

func (s *site) delete(ctx context.Context, r resource) error {
	return s.leader.Write(ctx, http.MethodDelete, server.ObjectPath(r.kind, r.key), nil)
}

// tenant has tunnel networks behind a router, a group that admits itself, and load balancers in its first network.
type tenant struct {
	number             int
	namespace          string // of its ids; may be empty
	prefix             uint32 // its networks are consecutive /22 from this address
	networks           int    // at most networksPerTenant
	balancers, members int
	preservesClients   bool // workers also balance the clients in the first network
	nodeEgress         bool // the external network is the node egress
}

// sharedPrefix is for tenants whose addresses overlap.
const sharedPrefix = 10<<24 | 1<<16

func (t tenant) name() string { return t.qualified(fmt.Sprint("tenant-", t.number)) }
func (t tenant) networkID(n int) string {
	return t.qualified(networkID(t.number*networksPerTenant + n))
}
func (t tenant) qualified(id string) string { return path.Join(t.namespace, id) }

func (t tenant) address(network, host int) netip.Addr { return address(t.prefix, network<<10+host) }
func (t tenant) vmAddress(network, i int) netip.Addr  { return t.address(network, 10+i) }

func (t tenant) router() resource {
	body := map[string]any{"name": t.name(), "mac": mac(0xfa, t.number).String(), "enableSnat": true, "internal": listOf(t.networks, t.networkID)}
	if t.nodeEgress {
		body["external"] = map[string]any{"ip": address(egressBase, 256+t.number), "network": externalNet}
		body["peerRouter"] = map[string]any{"ip": address(egressBase, 1)}
	} else {
		body["external"] = map[string]any{"ip": address(172<<24|16<<16|256, t.number), "network": externalNet}
		body["peerRouter"] = map[string]any{"ip": "172.16.0.1", "mac": mac(0x52, 1).String()}
	}
	return resource{"router", t.name(), body}
}

// resources returns all objects but the ports.
func (t tenant) resources() (all []resource) {
	name, ids := t.name(), listOf(t.networks, t.networkID)
	for n, id := range ids {
		body := network(id, strings.TrimSuffix(t.address(n, 0).String(), ".0"))
		body["cidr"], body["segmentId"] = t.address(n, 0).String()+"/22", strconv.Itoa(firstSegment+t.number*networksPerTenant+n)
		body["type"], body["mtu"], body["dedicatedBridge"] = model.NetworkVXLAN, 1450, false
		all = append(all, resource{"network", id, body})
	}
	all = append(all, resource{"security-group", name, map[string]any{"id": name, "name": name, "rules": []any{
		map[string]any{"id": name, "securityGroupId": name, "direction": "ingress", "remoteGroupId": name}},
	}}, t.router())
	for i := range t.balancers {
		key := fmt.Sprint(name, "-", i)
		all = append(all, resource{"loadbalancer", key, map[string]any{
			"name": key, "networkId": ids[0], "vip": t.address(0, 1000+i), "preserveClientAddress": t.preservesClients,
			"members": listOf(t.members, func(i int) netip.Addr { return t.vmAddress(0, i) }),
			"rules":   []any{map[string]any{"protocol": "TCP", "portRangeMin": 80, "portRangeMax": 80}},
		}})
	}
	return all
}

// guest is a VM with one port.
type guest struct {
	worker, tap string
	mac         model.MAC
	port        resource
}

// guest returns the i-th VM of a network, on worker w.
func (t tenant) guest(network, i, w int) guest {
	id := (t.number*networksPerTenant+network)<<10 + i
	g := guest{worker: worker(w), tap: tapName(id), mac: mac(0x02, id)}
	g.port = resource{"port", g.mac.String(), map[string]any{
		"vmName": fmt.Sprint("vm-", id), "networkId": t.networkID(network), "macAddress": g.mac.String(), "ipAddress": t.vmAddress(network, i),
		"deviceId": lab.BridgeDPID(g.worker, lab.BrInt).String(), "securityGroups": []string{t.name()},
	}}
	return g
}

func (s *site) attach(g guest) { s.hosts[g.worker].Attach(g.tap, g.mac) }
func (s *site) detach(g guest) { s.hosts[g.worker].Detach(g.tap) }

// startGuests attaches n VMs and creates their ports.
func (s *site) startGuests(ctx context.Context, n int, nth func(i int) guest) error {
	return writePorts(ctx, s.leader, n, func(i int) map[string]any {
		g := nth(i)
		s.attach(g)
		return g.port.body
	})
}
