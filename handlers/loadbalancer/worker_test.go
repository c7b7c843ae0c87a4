package loadbalancer_test

import (
	"testing"

	"kvnet/model"
)

func TestAMembersWorkerTracksServedPortsOnlyIfItRoutes(t *testing.T) {
	l := newLab(t)
	l.HasNot("one tunnel network", "table=79")
	l.Edit("r1", func(r *model.Router) { r.Internal = []string{"net1", "net2"} })
	l.Has("requests", "d1 table=79,priority=200,tcp,reg4=0x400003e8,dl_src="+routerMAC+",nw_dst=10.10.0.11,tp_dst=80,actions=ct(commit,zone=16385,")
	l.Has("replies", "d1 table=65,priority=200,tcp,reg4=0x400003e8,dl_dst="+routerMAC+",nw_src=10.10.0.11,tp_src=80,actions=ct(table=66,zone=16385)")
	l.Has("its own connections", "d1 table=65,priority=300,tcp,reg4=0x400003e8,dl_dst="+routerMAC+",nw_src=10.10.0.11,tcp_flags=+syn-ack,actions=goto_table:67")
	l.Has("those from a served port", "nw_src=10.10.0.11,tp_src=80,tcp_flags=+syn-ack,actions=load:0x1->NXM_NX_REG3[],ct(commit,zone=16385,")
	l.HasNot("another worker", "d2 table=79,priority=200,tcp,reg4=0x400003e8,dl_src="+routerMAC+",nw_dst=10.10.0.11,")
	l.Decide("r1", func(st *model.RouterStatus) { st.Gateway = "" })
	l.Has("without a gateway", "nw_src=10.10.0.11,tp_src=80,actions=ct(table=66,zone=16385)")
}
