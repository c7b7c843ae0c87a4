package cli

import (
	"context"
	"fmt"

	"kvnet/northbound/api"
	"kvnet/northbound/client"
)

var gateways = &Kind{
	Singular: "gateway", Plural: "gateways", aliases: []string{"gw"}, wrapper: client.Gateways.Wrapper,
	columns: []string{"HOSTNAME", "STATE", "DRAINED", "ROUTERS", "DISTRIBUTED-IPS", "", "RUNS-VMS"},
	list: listOf(client.Gateways, func(g api.GatewayView) row {
		drained := fmt.Sprint(g.Drained)
		if g.Cordoned && !g.Drained {
			drained = "cordoned"
		}
		return row{key: g.Hostname, cells: []string{
			g.Hostname, g.State, drained, commas(g.Routers), fmt.Sprint(len(g.FloatingIPs)), fmt.Sprint(g.RunVMs)}}
	}, nil),
}

var holdDowns = &Kind{
	Singular: "hold-down", Plural: "hold-downs", wrapper: client.HoldDowns.Wrapper, observed: true,
	columns: []string{"VALUE", "WAITS-FOR"},
	list: listOf(client.HoldDowns, func(h api.HoldDown) row {
		return row{key: h.Value, cells: []string{h.Value, commas(h.Nodes)}}
	}, nil),
}

var evpnRoutes = &Kind{
	Singular: "evpn-route", Plural: "evpn-routes", wrapper: client.EVPNRoutes.Wrapper, observed: true, Filters: []string{"network"},
	columns: []string{"VNI", "TYPE", "DESTINATION", "ADDRESSES", "VTEP", "SEQUENCE", "STATE", "", "NETWORK", "ROUTER"},
	list: listOf(client.EVPNRoutes, func(r api.EVPNRoute) row {
		return row{key: fmt.Sprint(r.VNI, "/", r.Destination), cells: []string{
			fmt.Sprint(r.VNI), string(r.Type), r.Destination, commas(r.Addresses), r.VTEP, fmt.Sprint(r.Sequence), r.State, r.NetworkID, r.Router}}
	}, func(r api.EVPNRoute, f Filter) bool {
		return picks(f.Network, r.NetworkID)
	}),
}

var switches = &Kind{
	Singular: "switch", Plural: "switches", aliases: []string{"bridge", "bridges"}, wrapper: client.Switches.Wrapper, observed: true, Filters: []string{"node"},
	columns: []string{"NAME", "ID", "CONNECTED", "ROLE", "FLOWS", "GROUPS", "LAST-ERROR", "", "ADDRESS", "TLS", "GENERATION"},
	list: listOf(client.Switches, func(s api.SwitchView) row {
		return row{key: s.ID, aliases: []string{switchName(s)}, cells: []string{switchName(s), s.ID, fmt.Sprint(s.Connected), string(s.Role), fmt.Sprint(s.Flows), fmt.Sprint(s.Groups),
			s.LastError, s.Address, fmt.Sprint(s.TLS), fmt.Sprint(s.Generation)}}
	}, func(s api.SwitchView, f Filter) bool { return picks(f.Node, s.Node) }),
}

func switchName(s api.SwitchView) string {
	if s.Bridge == "" {
		return s.ID
	}
	return s.Node + "/" + s.Bridge
}

var members = &Kind{
	Singular: "member", Plural: "members", aliases: []string{"server", "servers"}, wrapper: client.Members.Wrapper, observed: true,
	columns: []string{"NAME", "STATE", "LEADER", "VOTER", "SWITCHES", "VERSION", "", "ADDRESS", "TERM", "LAG"},
	list: listOf(client.Members, func(m api.Member) row {
		return row{key: m.Name, cells: []string{m.Name, m.State, fmt.Sprint(m.Leader), fmt.Sprint(m.Voter), text(m.Switches), m.Version, m.Address, text(m.Term), text(m.Lag)}}
	}, nil),
}

var apiConfigs = &Kind{
	Singular: "api-config", Plural: "api-configs", wrapper: "api-configs", observed: true,
	columns: []string{"SCHEME", "SERVER-IP", "PORT", "CONTROLLER-IP", "STATE", "DATACENTER-ID", "CLUSTER-ID"},
	list: func(ctx context.Context, s Session) ([]row, error) {
		c, err := s.Client.APIConfig(ctx)
		if c == nil {
			return nil, err
		}
		return []row{{key: text(c.IPAddress), value: c, cells: []string{
			text(c.Scheme), text(c.IPAddress), text(c.Port), text(c.ControllerIP), text(c.State), text(c.DatacenterID), text(c.ClusterID)}}}, err
	},
}
