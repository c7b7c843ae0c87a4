package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"kvnet/northbound/api"
	"kvnet/northbound/client"
)

var gateways = &Kind{
	Singular: "gateway", Plural: "gateways", aliases: []string{"gw"}, wrapper: client.Gateways.Wrapper,
	columns: []string{"HOSTNAME", "STATE", "DRAINED", "ROUTERS", "", "RUNS-VMS"},
	list: listOf(client.Gateways, func(g api.GatewayView) row {
		return row{key: g.Hostname, cells: []string{g.Hostname, g.State, fmt.Sprint(g.Drained), commas(g.Routers), fmt.Sprint(g.RunVMs)}}
	}, nil),
}

var holdDowns = &Kind{
	Singular: "hold-down", Plural: "hold-downs", wrapper: client.HoldDowns.Wrapper, observed: true,
	columns: []string{"VALUE", "WAITS-FOR"},
	list: listOf(client.HoldDowns, func(h api.HoldDown) row {
		return row{key: h.Value, cells: []string{h.Value, commas(h.Nodes)}}
	}, nil),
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

var flows = &Kind{
	Singular: "flow", Plural: "flows", aliases: []string{"rule", "rules"}, wrapper: "flows", observed: true, Filters: []string{"node", "switch", "owner"},
	columns: []string{"SWITCH", "OWNER", "STATE", "RULE", "", "REASON"},
	list: func(ctx context.Context, s Session) ([]row, error) {
		id := s.Filter.Switch
		if id != "" && !strings.HasPrefix(id, "of:") {
			s.IgnoreNotFound = false
			found, err := s.find(ctx, switches, []string{id})
			if err != nil {
				return nil, err
			}
			id = found[0].key
		}
		report, err := s.Client.Flows(ctx, id, s.Filter.Owner)
		if err != nil {
			return nil, err
		}
		return s.flowRows(ctx, report.Flows)
	},
}

func (s Session) flowRows(ctx context.Context, list []api.FlowView) (rows []row, err error) {
	all, err := client.Switches.List(ctx, s.Client)
	known := map[string]api.SwitchView{}
	for _, sw := range all {
		known[sw.ID] = sw
	}
	for _, f := range list {
		if sw := known[f.Switch]; picks(s.Filter.Node, sw.Node) {
			name := cmp.Or(switchName(sw), f.Switch)
			rows = append(rows, row{key: f.Switch + " " + f.Owner + " " + f.Rule, aliases: []string{f.Owner, name, f.Switch}, value: f, cells: []string{name, f.Owner, f.State, f.Rule, f.Reason}})
		}
	}
	slices.SortStableFunc(rows, func(a, b row) int { return strings.Compare(a.cells[0], b.cells[0]) })
	return rows, err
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
