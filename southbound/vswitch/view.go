package vswitch

import (
	"cmp"
	"strconv"
	"strings"

	"kvnet/model"
	"kvnet/southbound/ovsdb"
)

// Tables of the database.
const (
	tableRoot       = "Open_vSwitch"
	tableBridge     = "Bridge"
	tablePort       = "Port"
	tableInterface  = "Interface"
	tableController = "Controller"
	tableFlowTable  = "Flow_Table"
)

// columns are those that kvnet follows. Counters, which change all the time, are not
// among them.
var columns = map[string][]string{
	tableRoot: {"bridges", "datapath_types", "external_ids", "next_cfg", "cur_cfg"},
	tableBridge: {"name", "ports", "controller", "datapath_id", "datapath_type", "fail_mode", "protocols", "mcast_snooping_enable",
		"other_config", "external_ids", "flow_tables"},
	tablePort:       {"name", "interfaces", "tag", "trunks", "vlan_mode", "protected", "external_ids"},
	tableInterface:  {"name", "type", "options", "bfd", "external_ids", "ofport", "link_state", "mac_in_use", "error"},
	tableController: {"target", "type", "connection_mode", "max_backoff", "inactivity_probe", "is_connected", "external_ids"},
	tableFlowTable:  {"prefixes", "external_ids"},
}

// view finds the rows of a database by their names. Every port in it is in a bridge, and
// every interface in a port, as in each database of an honest server.
type view struct {
	tables *ovsdb.Tables
	root   *ovsdb.Record

	bridges    map[string]*ovsdb.Record
	ports      map[string]*ovsdb.Record
	interfaces map[string]*ovsdb.Record
	bridgeOf   map[ovsdb.UUID]*ovsdb.Record // by port
	portOf     map[ovsdb.UUID]*ovsdb.Record // by interface
}

// newView returns nil if the database has no root row, as before it is initialized.
func newView(t *ovsdb.Tables) *view {
	v := &view{
		tables: t, bridges: map[string]*ovsdb.Record{}, ports: map[string]*ovsdb.Record{}, interfaces: map[string]*ovsdb.Record{},
		bridgeOf: map[ovsdb.UUID]*ovsdb.Record{}, portOf: map[ovsdb.UUID]*ovsdb.Record{},
	}
	for r := range t.All(tableRoot) {
		v.root = r
	}
	if v.root == nil {
		return nil
	}
	for r := range t.All(tableBridge) {
		v.bridges[name(r)] = r
		for _, p := range ovsdb.Atoms[ovsdb.UUID](r, "ports") {
			v.bridgeOf[p] = r
		}
	}
	for r := range t.All(tablePort) {
		if v.bridgeOf[r.ID] == nil {
			continue
		}
		v.ports[name(r)] = r
		for _, i := range ovsdb.Atoms[ovsdb.UUID](r, "interfaces") {
			v.portOf[i] = r
		}
	}
	for r := range t.All(tableInterface) {
		if v.portOf[r.ID] == nil {
			continue
		}
		v.interfaces[name(r)] = r
	}
	return v
}

func name(r *ovsdb.Record) string { return ovsdb.Atom[string](r, "name") }

// rows are the rows that a column of references names.
func (v *view) rows(r *ovsdb.Record, column, table string) []*ovsdb.Record {
	var out []*ovsdb.Record
	for _, id := range ovsdb.Atoms[ovsdb.UUID](r, column) {
		if x := v.tables.Get(table, id); x != nil {
			out = append(out, x)
		}
	}
	return out
}

// datapathType is the type of a bridge's datapath.
func datapathType(bridge *ovsdb.Record) string {
	return cmp.Or(ovsdb.Atom[string](bridge, "datapath_type"), kernelDatapath)
}

// datapathID is the datapath id of a bridge: the one that is set, else the one that
// Open vSwitch has chosen. It is 0 as long as there is neither.
func datapathID(bridge *ovsdb.Record) model.DPID {
	text, ok := bridge.Key("other_config", "datapath-id")
	if !ok {
		text = ovsdb.Atom[string](bridge, "datapath_id")
	}
	d, err := strconv.ParseUint(strings.TrimPrefix(text, "0x"), 16, 64)
	if err != nil {
		return 0
	}
	return model.DPID(d)
}
