package loadbalancer_test

import (
	"net/netip"
	"strings"
	"testing"

	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
)

// checked gives lb1 a health check, of which members are DOWN.
func checked(l *handlertest.Lab, how *model.HealthCheck, down ...string) {
	lb := balancer("lb1", "net1", vip, []string{"10.10.0.11", "10.10.0.12"}, tcp(80, 80))
	lb.HealthCheck = how
	put(l, lb, groupID)
	st := *l.DB.Snapshot().LoadBalancerStatus("lb1")
	for _, ip := range down {
		st.Health = append(st.Health, model.MemberHealth{IP: netip.MustParseAddr(ip), State: model.MemberDown, Reason: "no answer within 2 s"})
	}
	l.Put(&st)
}

func TestMembersThatAreDownGetNoNewConnections(t *testing.T) {
	l := newLab(t)
	choosing := func(when string, members ...string) {
		t.Helper()
		want := "a1 group_id=1795162113,type=select"
		for _, ip := range members {
			want += "," + bucket(ip)
		}
		l.Has(when, want)
		if len(members) == 1 {
			l.HasNot(when, want+",")
		}
	}
	tcp := &model.HealthCheck{Type: model.CheckTCP}
	checked(l, tcp)
	choosing("all are up", "10.10.0.11", "10.10.0.12")
	checked(l, tcp, "10.10.0.11")
	choosing("one is down", "10.10.0.12")
	keepsConnections := strings.TrimSpace(flowMember(1, "10.10.0.11", groupID))
	l.HasNot("its clients get a reset", keepsConnections)
	checked(l, tcp, "10.10.0.11", "10.10.0.12")
	choosing("all are down", "10.10.0.11", "10.10.0.12")
	l.Has("all are down", keepsConnections)
	checked(l, tcp, "10.10.0.11")
	l.Delete(model.KindPort, vmB)
	choosing("the only one that is up can't be reached", "10.10.0.11")
}

func TestAnswersToHealthChecksComeToTheController(t *testing.T) {
	const apart = "a1 table=32,priority=40651,tcp,reg0=0,dl_src=fa:00:00:00:00:0a,nw_src=10.10.0.0/24,nw_dst=10.10.0.0/24,tp_src=0x200/0xfe00," +
		"actions=clone(load:0x1->NXM_NX_REG0[],ct(commit,table=25,zone=32769,nat(src=10.10.0.1:1024-65535)))"
	l := newLab(t)
	l.Want("no health check", "health/lb1/member", "")
	l.Want("no health check", "health/lb1", "")
	checked(l, &model.HealthCheck{Type: model.CheckTCP, Port: new(int32(8080))})
	const answer = "tcp,dl_dst=fa:00:00:00:00:0a,nw_src=10.10.0.11,nw_dst=10.10.0.1,tp_src=8080,tp_dst=0x200/0xfe00,actions="
	l.Want("TCP", "health/lb1/member/10.10.0.11", "a1 table=30,priority=41550,"+answer+"goto_table:250\na1 table=250,priority=41550,"+answer+"meter:1795182198,CONTROLLER:1024")
	l.Has("clients of the same network", apart)
	checked(l, &model.HealthCheck{Type: model.CheckPing})
	l.Has("PING", "a1 table=30,priority=41550,icmp,dl_dst=fa:00:00:00:00:0a,nw_src=10.10.0.12,nw_dst=10.10.0.1,icmp_type=0,actions=goto_table:250")
	l.Delete(model.KindPort, vmB)
	l.Want("without a port", "health/lb1/member/10.10.0.12", "")
}
