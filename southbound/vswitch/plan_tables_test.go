package vswitch

import (
	"strings"
	"testing"

	"kvnet/southbound/openflow/ovstest"
)

func TestOwnFlowTablesAreCorrectedAndRemovedAndOthersStay(t *testing.T) {
	t.Parallel()
	ovs := ovstest.Start(t)
	get := func(args ...string) string {
		return strings.TrimSpace(ovs.Vsctl(append([]string{"--if-exists", "get"}, args...)...))
	}
	rowOf := func(table string) string { return get("bridge", "br-int", "flow_tables:"+table) }
	tracks := func(table string) bool {
		row := rowOf(table)
		return row != "" && strings.Contains(get("flow_table", row, "prefixes"), "ct_nw_src")
	}
	ovs.Vsctl("add-br", "br-int", "--", "--id=@t", "create", "flow_table", "prefixes=tun_id", "--",
		"set", "bridge", "br-int", "datapath_type=netdev", "other_config:datapath-id=00000000000000a1", "flow_tables:69=@t")
	before := ovs.Vsctl("list", "flow_table")

	k := keep(t, ovs, 1)
	k.settle(want(t, worker(), vxlan("1000")))
	if !tracks("71") || tracks("69") {
		t.Fatalf("want kvnet's row for table 71, and the administrator's for 69:\n%s", ovs.Vsctl("list", "flow_table"))
	}

	ovs.Vsctl("set", "flow_table", rowOf("71"), "prefixes=nw_src", "flow_limit=5000", "--", "remove", "bridge", "br-int", "flow_tables", "26")
	k.await("corrected", func(Host) bool { return tracks("71") && tracks("26") })
	if limit := get("flow_table", rowOf("71"), "flow_limit"); limit != "5000" {
		t.Errorf("the administrator's flow_limit is now %s", limit)
	}

	k.settle(nil)
	if after := ovs.Vsctl("list", "flow_table"); after != before {
		t.Errorf("the released host has\n%s\nwant\n%s", after, before)
	}
}
