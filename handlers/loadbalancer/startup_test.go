package loadbalancer_test

import (
	"net/netip"
	"strings"
	"testing"

	"kvnet/model"
)

func TestANewMemberWaitsForItsFirstSuccess(t *testing.T) {
	l := newLab(t)
	old, fresh := netip.MustParseAddr("10.10.0.11"), netip.MustParseAddr("10.10.0.12")
	lb := balancer("lb1", "net1", vip, []string{old.String(), fresh.String()}, tcp(80, 80))
	lb.HealthCheck, lb.Instances = &model.HealthCheck{Type: model.CheckTCP}, map[netip.Addr]string{fresh: "b"}
	put(l, lb, groupID)
	used := func(when string, want bool, health ...model.MemberHealth) {
		t.Helper()
		st := *l.DB.Snapshot().LoadBalancerStatus("lb1")
		st.Health = health
		l.Put(&st)
		l.Has(when, bucket(old.String()))
		if want {
			l.Has(when, bucket(fresh.String()))
		} else {
			l.HasNot(when, bucket(fresh.String()))
		}
	}
	used("before the status has it", false)
	l.Has("it keeps the connections of an earlier time as a member", strings.TrimSpace(flowMember(1, fresh.String(), groupID)))
	used("its former instance has passed", false, model.MemberHealth{IP: fresh, State: model.MemberUp, Instance: "a", Passed: true})
	used("all are DOWN", true, model.MemberHealth{IP: old, State: model.MemberDown}, model.MemberHealth{IP: fresh, State: model.MemberDown, Instance: "b"})
	used("only it is DOWN", false, model.MemberHealth{IP: fresh, State: model.MemberDown, Instance: "b"})
	used("the other is DOWN", false, model.MemberHealth{IP: old, State: model.MemberDown})
	used("it has passed", true, model.MemberHealth{IP: fresh, State: model.MemberUp, Instance: "b", Passed: true})
	used("a new leader cannot check it yet", true, model.MemberHealth{IP: fresh, State: model.MemberUnknown, Instance: "b", Passed: true})

	network := *l.DB.Snapshot().Network("net1")
	network.GatewayIP = netip.Addr{}
	l.Put(&network)
	used("it cannot be checked", true)
}
