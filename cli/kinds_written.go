package cli

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/netip"
	"strings"

	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/northbound/api"
	"kvnet/northbound/api/lint"
	"kvnet/northbound/client"
)

var networks = &Kind{
	Singular: "network", Plural: "networks", aliases: []string{"net", "nets"}, wrapper: client.Networks.Wrapper,
	store:   typedStore[api.Network]{client.Networks, []string{"cidr"}, fillNetwork, api.Read[api.Network], previewNetwork},
	columns: []string{"ID", "NAME", "TYPE", "SEGMENT", "CIDR", "GATEWAY", "", "MTU", "POOL", "DNS"},
	list: selectionOf(model.KindNetwork, client.Networks, func(n api.Network) row {
		if n.IsPlain() {
			return row{key: text(n.NetworkID), aliases: []string{text(n.Name)}, cells: []string{
				text(n.NetworkID), text(n.Name), text(n.Type), text(n.SegmentID), "plain", "", text(n.MTU), "", ""}}
		}
		pool := cmp.Or(n.IPPool, &api.IPPool{})
		dns := commas(n.DNSes)
		if dns == "" && (n.DHCP == nil || *n.DHCP) {
			dns = joined(model.DefaultDNSServers(), netip.Addr.String)
		}
		return row{key: text(n.NetworkID), aliases: []string{text(n.Name)}, cells: []string{
			text(n.NetworkID), text(n.Name), text(n.Type), text(n.SegmentID), bothFamilies(n.CIDR, n.CIDR6), bothFamilies(n.GatewayIP, gateway6(n)), text(n.MTU), text(pool.Start) + "-" + text(pool.End), dns}}
	}, nil),
}

var ports = &Kind{
	Singular: "port", Plural: "ports", aliases: []string{"vm", "vms"}, wrapper: client.Ports.Wrapper,
	store:   typedStore[api.Port]{client.Ports, []string{"macAddress"}, noDefaults[api.Port], api.Read[api.Port], previewPort},
	Filters: []string{"network"},
	columns: []string{"VM", "NETWORK", "MAC", "IP", "SECURITY-GROUPS", "", "DEVICE", "ALLOWED-ADDRESSES", "NODE", "STATE"},
	list: withBindings(withPodNames(selectionOf(model.KindPort, client.Ports, func(p api.Port) row {
		mac := strings.ToLower(text(p.MAC))
		path := defaults.VMPath(text(p.VMNamespace), text(p.VMName), text(p.NetworkID))
		return row{key: mac, aliases: []string{path, text(p.VMName), text(p.IP), text(p.IP6), strings.ToUpper(mac)}, cells: []string{
			p.QualifiedVMName(), text(p.NetworkID), mac, bothFamilies(p.IP, p.IP6), commas(p.SecurityGroups), text(p.DeviceID), commas(p.AllowedAddresses)}}
	}, func(p api.Port, f Filter) bool { return picks(f.Network, text(p.NetworkID)) }))),
}

// withPodNames lets a pod be named without model.PodPrefix, unless a VM has that name.
func withPodNames(list func(context.Context, Session) ([]row, error)) func(context.Context, Session) ([]row, error) {
	return func(ctx context.Context, s Session) ([]row, error) {
		rows, err := list(ctx, s)
		taken := map[string]bool{}
		for _, r := range rows {
			for _, alias := range r.aliases {
				taken[alias] = taken[alias] || s.Namespace == "" || r.namespace() == s.Namespace
			}
		}
		for i, r := range rows {
			for _, alias := range r.aliases {
				if name, isPod := model.CutPodPrefix(alias); isPod && !taken[name] {
					rows[i].aliases = append(rows[i].aliases, name)
				}
			}
		}
		return rows, err
	}
}

// withBindings adds each port's node and state in the format wide.
func withBindings(list func(context.Context, Session) ([]row, error)) func(context.Context, Session) ([]row, error) {
	return func(ctx context.Context, s Session) ([]row, error) {
		rows, err := list(ctx, s)
		if err != nil || s.Format != Wide {
			return rows, err
		}
		bindings, err := s.Client.SelectBindings(ctx, s.selection)
		if err != nil {
			return nil, err
		}
		byMAC := make(map[string]api.PortBinding, len(bindings))
		for _, b := range bindings {
			byMAC[b.MAC] = b
		}
		for i, r := range rows {
			rows[i].cells = append(rows[i].cells, byMAC[r.key].Node, byMAC[r.key].State)
		}
		return rows, nil
	}
}

var routers = &Kind{
	Singular: "router", Plural: "routers", wrapper: client.Routers.Wrapper,
	store:   typedStore[api.Router]{client.Routers, []string{"mac", "internal", "external"}, fillRouter, api.Read[api.Router], previewRouter},
	columns: []string{"NAME", "SNAT", "INTERNAL", "EXTERNAL", "EXTERNAL-IP", "GATEWAY", "", "MAC", "PEER-IP", "PEER-MAC", "ROUTES"},
	list: selectionOf(model.KindRouter, client.Routers, func(r api.Router) row {
		external, peer := externalOf(r), cmp.Or(r.Peer, &api.PeerRouter{})
		return row{key: text(r.Name), cells: []string{text(r.Name), text(r.EnableSNAT), commas(r.Internal), text(external.Network), bothFamilies(external.IP, external.IP6), runningGateway(r),
			strings.ToLower(text(r.MAC)), bothFamilies(peer.IP, peer.IP6), strings.ToLower(text(peer.MAC)), routesText(r.Routes)}}
	}, nil),
}

// runningGateway is empty while the router has none. REST then shows the written one, as ONOS does.
func runningGateway(r api.Router) string {
	if r.ElectedGatewayHash == nil {
		return ""
	}
	return text(r.Gateway)
}

// bothFamilies writes a value, and that of IPv6 if there is one, as one cell.
func bothFamilies(ipv4, ipv6 *string) string { return strings.Trim(text(ipv4)+","+text(ipv6), ",") }

func gateway6(n api.Network) *string {
	if p, err := netip.ParsePrefix(text(n.CIDR6)); err == nil && n.GatewayIP6 == nil {
		return new((&model.Network{CIDR6: p}).Gateway6().String())
	}
	return n.GatewayIP6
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
	store:   typedStore[api.FloatingIP]{client.FloatingIPs, []string{"floatingIp", "routerName"}, fillFloatingIP, api.Read[api.FloatingIP], previewFloatingIP},
	columns: []string{"ID", "NETWORK", "FLOATING-IP", "FIXED-IP", "VM", "ROUTER", "DISTRIBUTION"},
	list: selectionOf(model.KindFloatingIP, client.FloatingIPs, func(f api.FloatingIP) row {
		return row{key: text(f.ID), aliases: []string{text(f.FloatingIP)}, cells: []string{
			text(f.ID), text(f.NetworkName), text(f.FloatingIP), text(f.FixedIP), text(f.VMName), text(f.RouterName), distributionCell(f.Distribution)}}
	}, nil),
}

var loadBalancers = &Kind{
	Singular: "loadbalancer", Plural: "loadbalancers", aliases: []string{"lb", "lbs", "balancer", "balancers"}, wrapper: client.LoadBalancers.Wrapper,
	store:   typedStore[api.LoadBalancer]{client.LoadBalancers, []string{"vip", "members"}, noDefaults[api.LoadBalancer], api.Read[api.LoadBalancer], previewLoadBalancer},
	Filters: []string{"network"},
	columns: []string{"NAME", "NETWORK", "VIP", "PORTS", "MEMBERS", "", "HEALTH-CHECK"},
	list: selectionOf(model.KindLoadBalancer, client.LoadBalancers, func(l api.LoadBalancer) row {
		served := joined(l.Rules, func(r api.LoadBalancerRule) string {
			return strings.TrimSuffix(service(r.Protocol, r.PortMin, r.PortMax)+">"+text(r.TargetPort), ">")
		})
		members := commas(l.Members)
		if l.HealthCheck != nil {
			members = joined(l.MemberStates, func(m api.MemberState) string { return text(m.IP) + "(" + text(m.State) + ")" })
		}
		return row{key: text(l.Name), aliases: []string{text(l.VIP), text(l.VIP6)}, cells: []string{
			text(l.Name), text(l.NetworkID), bothFamilies(l.VIP, l.VIP6), served, members, text(cmp.Or(l.HealthCheck, &api.HealthCheck{}).Type)}}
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

// allowedService is service for a security rule. It shows what the rule allows, where that is not what its numbers suggest.
func allowedService(r api.SecurityGroupRule) string {
	rule := model.SecurityGroupRule{EtherType: r.EtherType, Protocol: r.Protocol, PortRangeMin: r.PortMin, PortRangeMax: r.PortMax}
	number, known := rule.ProtocolNumber()
	switch use := lint.PortUseOf(text(r.Protocol)); {
	case rule.HasPortsWithoutProtocol():
		r.Protocol = new("TCP+UDP")
	case known && number == 0:
		return "any"
	case known && use == lint.NoPorts:
		return *r.Protocol
	case use == lint.Ports && text(cmp.Or(r.PortMax, r.PortMin)) == "0":
		r.PortMin, r.PortMax = new(int32(0)), new(int32(math.MaxUint16))
	}
	return service(r.Protocol, r.PortMin, r.PortMax)
}

var securityGroups = &Kind{
	Singular: "security-group", Plural: "security-groups", aliases: []string{"sg", "sgs"}, wrapper: client.SecurityGroups.Wrapper,
	store:   typedStore[api.SecurityGroup]{client.SecurityGroups, []string{"id name"}, fillSecurityGroup, api.ReadSecurityGroupUpdateWith, previewSecurityGroup},
	columns: []string{"ID", "NAME", "RULES", "", "ALLOWS"},
	list: selectionOf(model.KindSecurityGroup, client.SecurityGroups, func(g api.SecurityGroup) row {
		allows := joined(g.Rules, func(r api.SecurityGroupRule) string {
			remote := cmp.Or(text(r.Peer), text(r.RemoteGroupID), text(r.RemoteIPPrefix))
			if r.Cluster != nil && *r.Cluster {
				remote = "cluster"
			}
			direction := text(r.Direction)
			if strings.EqualFold(text(r.EtherType), model.IPv6.String()) {
				direction += "6"
			}
			return strings.TrimSuffix(direction+":"+allowedService(r)+":"+remote, ":")
		})
		return row{key: text(g.ID), aliases: []string{text(g.Name)}, cells: []string{text(g.ID), text(g.Name), fmt.Sprint(len(g.Rules)), allows}}
	}, nil),
}

var nodes = &Kind{
	Singular: "node", Plural: "nodes", wrapper: client.Nodes.Wrapper,
	store:   typedStore[api.Node]{client.Nodes, []string{"hostname"}, fillNode, decodeNode, previewNode},
	columns: []string{"HOSTNAME", "TYPE", "MANAGEMENT-IP", "DATA-IP", "STATE", "", "BR-INT", "BR-TUN", "PHYSICAL", "REASON"},
	list: listOf(client.Nodes, func(n api.Node) row {
		roles := api.RolesOf(&model.Node{Type: model.NodeType(text(n.Type)), EnableGateway: n.EnableGateway != nil && *n.EnableGateway})
		physical := joined(n.PhysIntfs, func(p api.PhysicalInterface) string { return text(p.Network) + ":" + text(p.Intf) })
		return row{key: text(n.Hostname), cells: []string{
			text(n.Hostname), roles, text(n.ManagementIP), text(n.DataIP), text(n.State), text(n.IntegrationBridge), text(n.TunnelBridge), physical, text(n.Reason)}}
	}, nil),
}
