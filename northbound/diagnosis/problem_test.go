package diagnosis

import (
	"net/netip"
	"strings"
	"testing"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/reconcile"
)

func storing(t *testing.T, objects ...model.Object) state.Snapshot {
	t.Helper()
	for i, o := range objects {
		o.Revisions().Created = int64(i + 1)
	}
	db := state.New()
	if err := db.Replace(int64(len(objects)), objects); err != nil {
		t.Fatal(err)
	}
	return db.Snapshot()
}

func TestConflictsNameNoObjectOfAnotherNamespace(t *testing.T) {
	ip := netip.MustParseAddr
	for namespace, named := range map[string]bool{"red": false, "blue": true, "": true} {
		own, other := model.Written{Origin: model.Origin{Namespace: namespace}}, model.Written{Origin: model.Origin{Namespace: "blue"}}
		external := &model.External{NetworkID: "ext", IPText: "172.16.0.5"}
		r := &model.Router{Written: own, Name: "r", MAC: model.MAC{2, 1}, External: external,
			Routes: []model.Route{{Destination: netip.MustParsePrefix("10.8.0.0/16"), Nexthop: ip("172.16.0.6")}}}
		f := &model.FloatingIP{Written: own, ID: "f", RouterName: "r", FloatingIP: external.IP()}
		db := storing(t, &model.Network{ID: "ext", CIDR: "172.16.0.0/24"},
			&model.Router{Written: other, Name: "secret", MAC: r.MAC, External: external},
			&model.FloatingIP{Written: other, ID: "secret", RouterName: "secret", FloatingIP: ip("172.16.0.6")}, r, f)
		texts := append(append(Standing(db, r), Standing(db, f)...), handlers.CheckFloatingAddress(db.View, f).Message)
		if len(texts) != 5 {
			t.Errorf("want the conflicts of MAC, SNAT address and route, and two of the floating IP: %q", texts)
		}
		for _, text := range texts {
			if strings.Contains(text, "secret") != named {
				t.Errorf("in namespace %q: %s", namespace, text)
			}
		}
	}
}

func TestCausesReplaceSymptomsAndDatapathIDs(t *testing.T) {
	r := &model.Router{Name: "r", Peer: &model.PeerRouter{IP: netip.MustParseAddr("172.16.0.1")}}
	db := storing(t, r, &model.Node{Hostname: "w1", Type: model.NodeWorker, IntegrationBridge: "of:00000000000000a1"})
	site := handlers.SiteOf(db.View, r.Name)
	var got []string
	for _, w := range Causes(db, []reconcile.OwnerProblem{
		{Owner: "snat/r", Problem: handlers.RequirePeer(site)},
		{Owner: "snat/r", Problem: handlers.RequireGateway(site)},
		{Owner: "snat/r", Problem: &model.Problem{Code: model.CodeBlocked, Cause: model.RefOf(r)}},
		{Owner: "fip/f", Problem: &model.Problem{Code: model.CodeSwitchOffline, Cause: model.Ref{Kind: model.KindSwitch, Key: "of:00000000000000a1"}}},
	}) {
		got = append(got, w.Problem.Message)
	}
	if want := "a gateway node to run router r; br-int of w1 to reconnect"; strings.Join(got, "; ") != want {
		t.Errorf("got %q, want %s", got, want)
	}
}

func TestAMemberThatIsDownInEitherFamilyIsOneProblem(t *testing.T) {
	n := &model.Network{ID: "n", CIDR: "10.0.0.0/24", CIDR6: netip.MustParsePrefix("fd00::/64")}
	p := &model.Port{NetworkID: "n", MAC: model.MAC{2}, IP: netip.MustParseAddr("10.0.0.5"), IP6: netip.MustParseAddr("fd00::5")}
	lb := &model.LoadBalancer{Name: "l", NetworkID: "n", VIP6: netip.MustParseAddr("fd00::100"), Members: []netip.Addr{p.IP}}
	for _, down := range [][]netip.Addr{{p.IP}, {p.IP6}, {p.IP, p.IP6}} {
		status := &model.LoadBalancerStatus{Name: "l", Life: 1}
		for _, ip := range down {
			status.Health = append(status.Health, model.MemberHealth{IP: ip, State: model.MemberDown})
		}
		if got := DownMembers(storing(t, lb, n, p, status), lb); len(got) != 1 || got[0].Part != down[0].String() || got[0].Cause != model.RefOf(p) {
			t.Errorf("%v down: %v", down, got)
		}
	}
}
