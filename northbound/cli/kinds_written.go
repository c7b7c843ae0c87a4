package cli

import (
	"cmp"
	"fmt"
	"strings"

	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/client"
)

var networks = &Kind{
	Singular: "network", Plural: "networks", aliases: []string{"net", "nets"}, wrapper: client.Networks.Wrapper, store: storeOf(client.Networks, "cidr", decodeObject[api.Network]),
	columns: []string{"ID", "NAME", "TYPE", "SEGMENT", "CIDR", "GATEWAY", "", "MTU", "POOL", "DNS", "PHYSICAL-NETWORK", "DEDICATED-BRIDGE", "DHCP"},
	list: listOf(client.Networks, func(n api.Network) row {
		pool := cmp.Or(n.IPPool, &api.IPPool{})
		return row{key: text(n.NetworkID), aliases: []string{text(n.Name)}, cells: []string{
			text(n.NetworkID), text(n.Name), text(n.Type), text(n.SegmentID), text(n.CIDR), text(n.GatewayIP), text(n.MTU), text(pool.Start) + "-" + text(pool.End), commas(n.DNSes),
			text(n.PhysicalNetwork), text(n.DedicatedBridge), text(n.DHCP)}}
	}, nil),
}

var ports = &Kind{
	Singular: "port", Plural: "ports", aliases: []string{"vm", "vms"}, wrapper: client.Ports.Wrapper, store: storeOf(client.Ports, "macAddress", decodeObject[api.Port]),
	Filters: []string{"network"},
	columns: []string{"VM", "NETWORK", "MAC", "IP", "SECURITY-GROUPS", "", "DEVICE", "ALLOWED-ADDRESSES"},
	list: listOf(client.Ports, func(p api.Port) row {
		mac := strings.ToLower(text(p.MAC))
		return row{key: mac, aliases: []string{p.QualifiedVMName(), text(p.VMName), text(p.IP), strings.ToUpper(mac)}, cells: []string{
			p.QualifiedVMName(), text(p.NetworkID), mac, text(p.IP), commas(p.SecurityGroups), text(p.DeviceID), commas(p.AllowedAddresses)}}
	}, func(p api.Port, f Filter) bool { return picks(f.Network, text(p.NetworkID)) }),
}

var routers = &Kind{
	Singular: "router", Plural: "routers", wrapper: client.Routers.Wrapper, store: storeOf(client.Routers, "mac", decodeObject[api.Router]),
	columns: []string{"NAME", "SNAT", "INTERNAL", "EXTERNAL", "EXTERNAL-IP", "GATEWAY", "", "MAC", "PEER-IP", "PEER-MAC", "ROUTES"},
	list: listOf(client.Routers, func(r api.Router) row {
		external, peer := externalOf(r), cmp.Or(r.Peer, &api.PeerRouter{})
		return row{key: text(r.Name), cells: []string{text(r.Name), text(r.EnableSNAT), commas(r.Internal), text(external.Network), text(external.IP), text(r.Gateway),
			strings.ToLower(text(r.MAC)), text(peer.IP), strings.ToLower(text(peer.MAC)), routesText(r.Routes)}}
	}, nil),
}

// routesText writes each route as destination=nexthop.
func routesText(routes []api.Route) string {
	var out []string
	for _, r := range routes {
		out = append(out, text(r.Destination)+"="+text(r.Nexthop))
	}
	return commas(out)
}

func externalOf(r api.Router) api.RouterExternal {
	if len(r.External) == 0 {
		return api.RouterExternal{}
	}
	return r.External[0]
}

var floatingIPs = &Kind{
	Singular: "floating-ip", Plural: "floating-ips", aliases: []string{"fip", "fips"}, wrapper: client.FloatingIPs.Wrapper,
	store:   storeOf(client.FloatingIPs, "floatingIp", decodeObject[api.FloatingIP]),
	columns: []string{"ID", "NETWORK", "FLOATING-IP", "FIXED-IP", "VM", "ROUTER", "", "POD"},
	list: listOf(client.FloatingIPs, func(f api.FloatingIP) row {
		return row{key: text(f.ID), aliases: []string{text(f.FloatingIP)}, cells: []string{
			text(f.ID), text(f.NetworkName), text(f.FloatingIP), text(f.FixedIP), text(f.VMName), text(f.RouterName), text(f.PodName)}}
	}, nil),
}

var loadBalancers = &Kind{
	Singular: "loadbalancer", Plural: "loadbalancers", aliases: []string{"lb", "lbs", "balancer", "balancers"}, wrapper: client.LoadBalancers.Wrapper,
	store:   storeOf(client.LoadBalancers, "vip", decodeObject[api.LoadBalancer]),
	Filters: []string{"network"},
	columns: []string{"NAME", "NETWORK", "VIP", "PORTS", "MEMBERS", "", "HEALTH-CHECK", "AFFINITY"},
	list: listOf(client.LoadBalancers, func(l api.LoadBalancer) row {
		served := joined(l.Rules, func(r api.LoadBalancerRule) string {
			return strings.TrimSuffix(service(r.Protocol, r.PortMin, r.PortMax)+">"+text(r.TargetPort), ">")
		})
		members := commas(l.Members)
		if l.HealthCheck != nil {
			members = joined(l.MemberStates, func(m api.MemberState) string { return text(m.IP) + "(" + text(m.State) + ")" })
		}
		return row{key: text(l.Name), aliases: []string{text(l.VIP)}, cells: []string{
			text(l.Name), text(l.NetworkID), text(l.VIP), served, members, text(cmp.Or(l.HealthCheck, &api.HealthCheck{}).Type), text(l.SessionAffinity)}}
	}, func(l api.LoadBalancer, f Filter) bool { return picks(f.Network, text(l.NetworkID)) }),
}

// service returns a protocol with its ports, such as TCP/80-89.
func service(protocol *string, low, high *int32) string {
	out, from, to := cmp.Or(text(protocol), "any"), text(cmp.Or(low, high)), text(cmp.Or(high, low))
	if from != "" {
		out += "/" + from
	}
	if to != from {
		out += "-" + to
	}
	return out
}

var securityGroups = &Kind{
	Singular: "security-group", Plural: "security-groups", aliases: []string{"sg", "sgs"}, wrapper: client.SecurityGroups.Wrapper,
	store:   storeOf(client.SecurityGroups, "id name", decodeSecurityGroup),
	columns: []string{"ID", "NAME", "RULES", "", "ALLOWS", "DESCRIPTION"},
	list: listOf(client.SecurityGroups, func(g api.SecurityGroup) row {
		allows := joined(g.Rules, func(r api.SecurityGroupRule) string {
			if rule := (model.SecurityGroupRule{Protocol: r.Protocol, PortRangeMin: r.PortMin, PortRangeMax: r.PortMax}); rule.HasPortsWithoutProtocol() {
				r.Protocol = new("TCP+UDP")
			}
			remote := cmp.Or(text(r.RemoteGroupID), text(r.RemoteIPPrefix))
			return strings.TrimSuffix(text(r.Direction)+":"+service(r.Protocol, r.PortMin, r.PortMax)+":"+remote, ":")
		})
		return row{key: text(g.ID), aliases: []string{text(g.Name)}, cells: []string{text(g.ID), text(g.Name), fmt.Sprint(len(g.Rules)), allows, text(g.Description)}}
	}, nil),
}

var nodes = &Kind{
	Singular: "node", Plural: "nodes", wrapper: client.Nodes.Wrapper, store: storeOf(client.Nodes, "hostname", decodeNode),
	columns: []string{"HOSTNAME", "TYPE", "MANAGEMENT-IP", "DATA-IP", "STATE", "", "BR-INT", "BR-TUN", "PHYSICAL", "REASON"},
	list: listOf(client.Nodes, func(n api.Node) row {
		physical := joined(n.PhysIntfs, func(p api.PhysicalInterface) string { return text(p.Network) + ":" + text(p.Intf) })
		return row{key: text(n.Hostname), cells: []string{
			text(n.Hostname), text(n.Type), text(n.ManagementIP), text(n.DataIP), text(n.State), text(n.IntegrationBridge), text(n.TunnelBridge), physical, text(n.Reason)}}
	}, nil),
}
