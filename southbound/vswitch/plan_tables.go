package vswitch

import (
	"maps"
	"slices"

	"kvnet/model"
	"kvnet/southbound/bridges"
	"kvnet/southbound/flow"
	"kvnet/southbound/ovsdb"
)

// prefixFields returns the fields whose prefixes the tables of a bridge must track. By default Open vSwitch tracks only a
// packet's own addresses, so one match on a connection's address would cost a megaflow for each peer.
//
// Before Open vSwitch 3.5 a table gets only the first three, which serve the connections that come from outside.
func prefixFields(b bridges.Bridge) map[uint8][]string {
	if b.Physical || len(b.Controllers) == 0 {
		return nil
	}
	ofConnections := []string{"ct_nw_src", "ct_ipv6_src", "ct_nw_dst", "ct_ipv6_dst"}
	if b.Name == model.BridgeTunnel || b.Name == model.BridgeGateway {
		return map[uint8][]string{flow.TableFlowService: ofConnections}
	}
	fields := map[uint8][]string{
		flow.TableGroupRules:     ofConnections,
		flow.TableFirewallRules:  {"ct_nw_src", "nw_src", "nw_dst", "ct_nw_dst"},
		flow.TableFirewallRules6: {"ct_ipv6_src", "ipv6_src", "ipv6_dst", "ct_ipv6_dst"},
	}
	if b.Name == model.BridgeIntegration { // a dedicated gateway has its routers there
		fields[flow.TableFlowService] = ofConnections
	}
	return fields
}

// flowTableChanges are changes of a bridge's column flow_tables, which maps table numbers to rows.
type flowTableChanges struct{ added, removed ovsdb.Map }

func (f flowTableChanges) addTo(c *change) {
	if len(f.removed) > 0 {
		c.mutations = append(c.mutations, ovsdb.Mutation{Column: "flow_tables", Mutator: "delete", Value: f.removed})
	}
	if len(f.added) > 0 {
		c.mutations = append(c.mutations, ovsdb.Mutation{Column: "flow_tables", Mutator: "insert", Value: f.added})
	}
}

// flowTablesOf adds, corrects and removes kvnet's Flow_Table rows of a bridge, and leaves an administrator's as they are.
// row is nil if the bridge is new.
func (p *planner) flowTablesOf(b bridges.Bridge, row *ovsdb.Record, s *step) flowTableChanges {
	var present ovsdb.Map
	if row != nil {
		present, _ = row.Value("flow_tables").(ovsdb.Map)
	}
	own := map[int64]*ovsdb.Record{}
	for key, value := range present {
		number, _ := key.(int64)
		id, _ := value.(ovsdb.UUID)
		if r := p.tables.Get(tableFlowTable, id); r != nil && p.made(r) {
			own[number] = r
		}
	}
	out := flowTableChanges{added: ovsdb.Map{}, removed: ovsdb.Map{}}
	fields := prefixFields(b)
	limit := p.tables.MaxElements(tableFlowTable, "prefixes")
	for _, table := range slices.Sorted(maps.Keys(fields)) {
		number := int64(table)
		want := settings{"prefixes": ovsdb.Of(fields[table][:min(limit, len(fields[table]))]...)}
		switch {
		case own[number] != nil:
			s.operations = append(s.operations, p.claim(tableFlowTable, own[number], want).operations()...)
			delete(own, number)
		case present[number] == nil:
			id := p.name(s)
			s.operations = append(s.operations, ovsdb.Insert(tableFlowTable, string(id), p.new(want).row()))
			out.added[number] = id
		}
	}
	for number, r := range own {
		out.removed[number] = r.ID
	}
	return out
}
