package rule_test

import (
	"fmt"
	"net/netip"

	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// VMs may reach a server by SSH and by ping, and in no other way. The same statements serve both families.
func Example() {
	const (
		bridge = model.DPID(1)
		filter = 10
		next   = 20
	)
	for _, server := range []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db8::1")} {
		db := state.New().Snapshot().In(model.FamilyOf(server))
		set := rule.NewSet(db) // a handler gets its set from Output.Owner

		toServer := set.On(bridge).If(reg.FromVM).ToIP(server)
		toServer.In(filter, 200).TCP().ToPorts(flow.ExactPort(22)).Goto(next)
		toServer.In(filter, 200).EchoRequest().Do(act.Output(flow.Normal))
		toServer.In(filter, 100).Drop()

		for _, r := range set.Rules {
			fmt.Println(r)
		}
	}
	// Output:
	// table=10,priority=200,tcp,reg0=0x1,nw_dst=192.0.2.1,tp_dst=22,actions=goto_table:20
	// table=10,priority=200,icmp,reg0=0x1,nw_dst=192.0.2.1,icmp_type=8,actions=NORMAL
	// table=10,priority=100,ip,reg0=0x1,nw_dst=192.0.2.1,actions=drop
	// table=10,priority=200,tcp6,reg0=0x1,ipv6_dst=2001:db8::1,tp_dst=22,actions=goto_table:20
	// table=10,priority=200,icmp6,reg0=0x1,ipv6_dst=2001:db8::1,icmp_type=128,actions=NORMAL
	// table=10,priority=100,ipv6,reg0=0x1,ipv6_dst=2001:db8::1,actions=drop
}
