package backend

import (
	"context"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"kvnet/integration/lab"
)

// Tables of the northbound database.
const (
	switches    = "Logical_Switch"
	switchPorts = "Logical_Switch_Port"
	routers     = "Logical_Router"
	portGroups  = "Port_Group"
	balancers   = "Load_Balancer"
	dhcpOptions = "DHCP_Options"
)

type ovn struct {
	north, south database
	gateways     []string
	mode         FloatingMode
}

func (o *ovn) createExternalNetwork(ctx context.Context) error {
	var t transaction
	t.insert(switches, "external", object{"name": "external", "ports": t.insert(switchPorts, "uplink", object{
		"name": "uplink", "type": "localnet", "addresses": "unknown", "options": stringMap("network_name", "external"),
	})})
	return o.north.commit(ctx, t)
}

func (o *ovn) Create(ctx context.Context, objects Objects) error {
	var north, south transaction
	for _, n := range objects.Networks {
		if n.first() {
			north.addRouter(n.tenant(), o.gateways)
			north.addGroup(n.tenant().group())
		}
		north.addNetwork(n)
	}
	for _, p := range objects.Ports {
		north.addPort(p)
		if p.Worker == Absent {
			// This does the work of the absent ovn-controller. ovn-northd creates all bindings at once.
			if south == nil {
				south.waitRow("Port_Binding", where("logical_port", p.Name()))
			}
			south.update("Port_Binding", where("logical_port", p.Name()), object{"chassis": ref("Chassis", Absent), "up": true})
		}
	}
	if p := objects.Floating; p != nil {
		north.addFloatingIP(*p, o.mode)
	}
	if objects.Members != nil {
		north.addBalancer(objects.Members)
	}
	if err := o.north.commit(ctx, north); err != nil || south == nil {
		return err
	}
	return o.south.commit(ctx, south)
}

func (o *ovn) SetMembers(ctx context.Context, members []Port) error {
	var t transaction
	t.update(balancers, where("name", "web"), object{"vips": vips(VIP, members)})
	return o.north.commit(ctx, t)
}

func (o *ovn) Publish(ctx context.Context, members []Port, restricted Port) error {
	var t transaction
	match := fmt.Sprintf("inport == %q && ip4.dst == %s", restricted.Name(), deniedPrefix)
	t.add(portGroups, restricted.Network.tenant().group(), "acls",
		t.insert("ACL", match, object{"direction": "from-lport", "priority": 2000, "action": "drop", "match": match}))
	t.add(routers, vipNetwork.tenant().router(), "load_balancer",
		t.insert(balancers, "public", object{"name": "public", "protocol": "tcp", "vips": vips(PublicVIP, members)}))
	return o.north.commit(ctx, t)
}

func (t *transaction) addRouter(owner tenant, gateways []string) {
	name, uplink := owner.router(), owner.router()+"-external"
	t.insert(routers, name, object{
		"name": name,
		// Without these options, every router has rules for every other router on the external network.
		"options":       stringMap("dynamic_neigh_routers", "true", "always_learn_from_arp_request", "false"),
		"static_routes": t.insert("Logical_Router_Static_Route", name, object{"ip_prefix": "0.0.0.0/0", "nexthop": lab.PeerIP}),
	})
	var chassis []any
	for i, g := range gateways {
		key := uplink + "-" + g
		chassis = append(chassis, t.insert("Gateway_Chassis", key, object{"name": key, "chassis_name": g, "priority": len(gateways) - i}))
	}
	t.connect(name, "external", object{"mac": owner.mac(), "networks": owner.snatIP() + "/24", "gateway_chassis": set(chassis...)})
	t.insert("Static_MAC_Binding", name, object{"logical_port": uplink, "ip": lab.PeerIP, "mac": lab.PeerMAC})
}

// connect adds a router port and its peer on a switch.
func (t *transaction) connect(router, network string, port object) {
	name, peer := router+"-"+network, network+"-"+router
	port["name"] = name
	t.add(routers, router, "ports", t.insert("Logical_Router_Port", name, port))
	t.add(switches, network, "ports", t.insert(switchPorts, peer, object{
		"name": peer, "type": "router", "addresses": "router", "options": stringMap("router-port", name),
	}))
}

func (t *transaction) addGroup(name string) {
	var acls []any
	acl := func(direction string, priority int, action, match string) {
		acls = append(acls, t.insert("ACL", match, object{"direction": direction, "priority": priority, "action": action, "match": match}))
	}
	from, to := "inport == @"+name, "outport == @"+name
	acl("from-lport", 1001, "drop", from+" && ip")
	acl("to-lport", 1001, "drop", to+" && ip")
	acl("from-lport", 1002, "allow-related", from+" && ip4")
	acl("to-lport", 1002, "allow-related", fmt.Sprintf("%s && ip4.src == $%s_ip4", to, name))
	acl("to-lport", 1002, "allow-related", fmt.Sprintf("%s && ip4 && tcp.dst == %d", to, ServicePort))
	t.insert(portGroups, name, object{"name": name, "acls": set(acls...)})
}

func (t *transaction) addNetwork(n Network) {
	gatewayMAC := mac(3, int(n), 0)
	t.insert(switches, n.name(), object{"name": n.name()})
	t.insert(dhcpOptions, n.name(), object{"cidr": n.cidr(), "options": stringMap(
		"server_id", n.gatewayIP(), "server_mac", gatewayMAC, "router", n.gatewayIP(), "lease_time", "3600", "mtu", strconv.Itoa(MTU),
	)})
	t.connect(n.tenant().router(), n.name(), object{"mac": gatewayMAC, "networks": n.withPrefix(n.address(1))})
	t.addNAT(n.tenant(), n.cidr(), object{"type": "snat", "external_ip": n.tenant().snatIP()})
}

func (t *transaction) addFloatingIP(p Port, mode FloatingMode) {
	nat := object{"type": "dnat_and_snat", "external_ip": FloatingIP.String()}
	if mode != Centralized {
		nat["logical_port"], nat["external_mac"] = p.Name(), mac(4, int(p.Network), p.Index)
	}
	if mode == DistributedStateless {
		nat["options"] = stringMap("stateless", "true")
	}
	t.addNAT(p.Network.tenant(), p.IP().String(), nat)
}

func (t *transaction) addNAT(owner tenant, inside string, nat object) {
	nat["logical_ip"] = inside
	t.add(routers, owner.router(), "nat", t.insert("NAT", inside, nat))
}

func (t *transaction) addPort(p Port) {
	addresses := p.MAC() + " " + p.IP().String()
	port := t.insert(switchPorts, p.Name(), object{
		"name": p.Name(), "addresses": addresses, "port_security": addresses, "dhcpv4_options": ref(dhcpOptions, p.Network.name()),
	})
	t.add(switches, p.Network.name(), "ports", port)
	t.add(portGroups, p.Network.tenant().group(), "ports", port)
}

// addBalancer attaches the load balancer to the router, and to the network of its clients.
func (t *transaction) addBalancer(members []Port) {
	balancer := t.insert(balancers, "web", object{"name": "web", "protocol": "tcp", "vips": vips(VIP, members)})
	t.add(routers, vipNetwork.tenant().router(), "load_balancer", balancer)
	t.add(switches, Network(0).name(), "load_balancer", balancer)
}

func vips(vip netip.Addr, members []Port) []any {
	var backends []string
	for _, m := range members {
		backends = append(backends, fmt.Sprintf("%s:%d", m.IP(), ServicePort))
	}
	return stringMap(fmt.Sprintf("%s:%d", vip, ServicePort), strings.Join(backends, ","))
}
