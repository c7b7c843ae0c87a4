package securitygroup_test

import (
	"net/netip"
	"strings"
	"testing"

	"kvnet/model"
)

func TestHealthChecksReachMembersWhateverTheirGroupsSay(t *testing.T) {
	l := cloud(t, on)
	lb := model.LoadBalancer{Name: "lb1", NetworkID: "net1", VIP: netip.MustParseAddr("10.10.0.200"), Members: []netip.Addr{netip.MustParseAddr("10.10.0.11")}}
	write := func(how *model.HealthCheck) {
		b := lb
		b.HealthCheck = how
		l.Put(&b)
		l.Put(&model.LoadBalancerStatus{Name: "lb1", Life: b.Created, GroupID: 0x6b000001})
	}
	write(nil)
	l.Want("no health check", "securitygroup/check", "")
	write(&model.HealthCheck{Type: model.CheckTCP, Port: new(int32(8080))})
	const rules = `
		2b0e3cf6 table=71,priority=300,metadata=0xfa163e000011,reg1=0x2/0x2,ct_state=-rpl-inv+trk,CHECK,ip,actions=goto_table:72
		2b0e3cf6 table=71,priority=300,metadata=0xfa163e000011,reg1=0/0x2,ct_state=+rpl-inv+trk,CHECK,ip,actions=goto_table:72`
	expect := func(when, check string) {
		t.Helper()
		want(t, l, when, "securitygroup/check/lb1/10.10.0.11", strings.ReplaceAll(rules, "CHECK", check))
	}
	expect("TCP", "ct_nw_src=10.10.0.1,ct_nw_dst=10.10.0.11,ct_nw_proto=6,ct_tp_src=0x200/0xfe00,ct_tp_dst=8080")
	write(&model.HealthCheck{Type: model.CheckPing})
	expect("PING", "ct_nw_src=10.10.0.1,ct_nw_dst=10.10.0.11,ct_nw_proto=1,ct_tp_src=8")
	l.Put(&model.Policy{SecurityGroups: model.SecurityGroupsOff})
	l.Want("security groups are off", "securitygroup/check", "")
}
