package loadbalancer_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"kvnet/handlers/internal/handlertest"
	"kvnet/handlers/loadbalancer"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/southbound/flow"
)

type oneGroup uint32

func (g oneGroup) Next() (uint32, bool) { return uint32(g), true }

// putDecided writes a load balancer with the status that this release's leader gives it.
func putDecided(l *handlertest.Lab, lb *model.LoadBalancer, group uint32) {
	l.T.Helper()
	l.Put(lb)
	db := l.DB.Snapshot()
	l.Put(decide.LoadBalancer(db, db.LoadBalancer(lb.Name), oneGroup(group)))
}

// servers returns the load balancers with a rule that starts connections to a TCP port of an address.
func servers(l *handlertest.Lab, address string, port int) (names []string) {
	for _, name := range []string{"api", "shop"} {
		if slices.ContainsFunc(l.Lines("lb/"+name), func(line string) bool {
			return strings.Contains(line, fmt.Sprintf("nw_dst=%s,tp_dst=%d,", address, port)) && strings.Contains(line, "group:")
		}) {
			names = append(names, name)
		}
	}
	return names
}

func TestTheOlderLoadBalancerKeepsAPortOfItsVIPAndFloatingIP(t *testing.T) {
	const floating = "172.16.0.50"
	for release, putShop := range map[string]func(*handlertest.Lab, *model.LoadBalancer, uint32){"this": putDecided, "an earlier": put} {
		l := newLab(t)
		l.Delete(model.KindLoadBalancer, "lb1")
		putShop(l, balancer("shop", "net1", vip, []string{"10.10.0.11"}, tcp(80, 80)), groupID+1)
		l.Put(floatingIP("f", "r1", floating, vip))
		putDecided(l, balancer("api", "net1", vip, []string{"10.10.0.12"}, tcp(80, 80), tcp(443, 443)), groupID+2)
		for _, address := range []string{vip, floating} {
			if got := fmt.Sprint(servers(l, address, 80), servers(l, address, 443)); got != "[shop] [api]" {
				t.Errorf("shop is of %s release: ports 80 and 443 of %s go to %s", release, address, got)
			}
		}
		db := l.DB.Snapshot().View
		want := []loadbalancer.Overlap{{VIP: netip.MustParseAddr(vip), Ports: "TCP port 80", Winner: "shop", Loser: "api", ByAge: true}}
		for _, name := range []string{"api", "shop"} {
			if got := loadbalancer.Overlaps(db, name); !slices.Equal(got, want) {
				t.Errorf("the overlaps of %s are %+v", name, got)
			}
			if got := loadbalancer.Serves(db, name, flow.ProtoTCP, 80); got != (name == "shop") {
				t.Errorf("%s serves port 80: %t", name, got)
			}
		}
		l.Delete(model.KindLoadBalancer, "shop")
		if got := fmt.Sprint(servers(l, vip, 80)); got != "[api]" {
			t.Errorf("without shop, port 80 goes to %s", got)
		}
	}
}

func TestLoadBalancersOfAnEarlierReleaseKeepTheirWinner(t *testing.T) {
	l := newLab(t)
	l.Delete(model.KindLoadBalancer, "lb1")
	put(l, balancer("shop", "net1", vip, []string{"10.10.0.11"}, tcp(80, 80), tcp(8080, 8080)), groupID+1)
	put(l, balancer("api", "net1", vip, []string{"10.10.0.12"}, tcp(80, 80), tcp(8000, 8100)), groupID+2)
	before := l.Lines("lb")
	for _, name := range []string{"shop", "api"} {
		db := l.DB.Snapshot()
		l.Put(decide.LoadBalancer(db, db.LoadBalancer(name), nil))
	}
	if !slices.Equal(l.Lines("lb"), before) {
		t.Error("the decisions of this release have changed the rules")
	}
	l.Has("by name", "waits for load balancer api to release its share of TCP port 8080")
	if got := loadbalancer.Overlaps(l.DB.Snapshot().View, "shop"); len(got) != 1 || got[0].Winner != "api" || got[0].ByAge {
		t.Errorf("the overlaps are %+v", got)
	}
}
