package readiness

import (
	"net/netip"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
)

func TestTheMainReasonWhyAnObjectIsNotReady(t *testing.T) {
	member := netip.MustParseAddr("10.0.0.5")
	port := &model.Port{NetworkID: "n", MAC: model.MAC{2}, IP: member}
	down := &model.LoadBalancerStatus{Name: "l", Life: 1, Health: []model.MemberHealth{{IP: member, State: model.MemberDown}}}
	stopped := &model.Problem{Code: model.CodeNoWorker, Part: member.String()}
	balancer := func(network string, members ...netip.Addr) model.Object {
		return &model.LoadBalancer{Created: 1, Name: "l", NetworkID: network, Members: members}
	}
	router := func(snat bool, internal ...string) model.Object {
		return &model.Router{Name: "r", MAC: model.MAC{2, 1}, EnableSNAT: snat, Internal: internal, Peer: &model.PeerRouter{IP: member.Prev()}}
	}
	for name, x := range map[string]struct {
		objects []model.Object // the first is evaluated
		waits   []*model.Problem
		want    model.ProblemCode // empty: ready
	}{
		"no members":              {[]model.Object{balancer("n")}, nil, model.CodeNoEffect},
		"no network":              {[]model.Object{balancer("gone")}, nil, model.CodeNotFound},
		"a member without a port": {[]model.Object{balancer("n", member)}, nil, model.CodeNoMember},
		"a stopped member":        {[]model.Object{balancer("n", member), port}, []*model.Problem{stopped}, model.CodeNoMember},
		"a member that is down":   {[]model.Object{balancer("n", member), port, down}, nil, model.CodeNoMember},
		"one member of two":       {[]model.Object{balancer("n", member, member.Next()), port}, nil, ""},
		"rules that wait":         {[]model.Object{balancer("n", member), port}, []*model.Problem{{Code: model.CodePending}}, model.CodePending},
		"a router without SNAT":   {[]model.Object{router(false, "n")}, nil, ""},
		"SNAT without a gateway":  {[]model.Object{router(true, "n")}, nil, model.CodeNoGateway},
		"a missing network":       {[]model.Object{router(false, "n", "gone")}, nil, model.CodeNotFound},
		"a lost switch elsewhere": {[]model.Object{router(false, "n")}, []*model.Problem{{Code: model.CodeSwitchOffline}}, ""},
		"a reserved floating IP":  {[]model.Object{&model.FloatingIP{ID: "f", RouterName: "r"}, router(false, "n")}, nil, model.CodeNoEffect},
	} {
		db := state.New()
		if err := db.Replace(1, append(x.objects, &model.Network{ID: "n"})); err != nil {
			t.Fatal(err)
		}
		var got model.ProblemCode
		site := Site{DB: db.Snapshot(), Waits: func(model.Ref) []*model.Problem { return x.waits }}
		if r := site.Of(x.objects[0]); !r.Ready() {
			got = r.Blocking[0].Code
		}
		if got != x.want {
			t.Errorf("%s: got %q, want %q", name, got, x.want)
		}
	}
}
