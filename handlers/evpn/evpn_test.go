package evpn_test

import (
	"fmt"
	"net/netip"
	"testing"

	"kvnet/handlers/all"
	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
)

func learnedMAC(vni uint32, n int) *model.EVPNRoute {
	return &model.EVPNRoute{
		To:      model.EVPNDestination{VNI: vni, MAC: model.MAC{2, 1, 0, 0, byte(n >> 8), byte(n)}},
		NextHop: netip.MustParseAddr("10.2.0.1"), Addresses: []netip.Addr{netip.AddrFrom4([4]byte{10, 30, byte(1 + n>>8), byte(n)})},
	}
}

// withRoutes has ten stretched networks with a port each, which share some learned routes.
func withRoutes(t testing.TB, routes int) *handlertest.Lab {
	l := handlertest.NewCloud(t, all.Handlers()...)
	for i := range uint32(10) {
		n := handlertest.Network(model.NetworkVXLAN, fmt.Sprint("s", i), fmt.Sprint(3000+i), "10.30.0.0/16")
		n.EVPN = &model.EVPN{VNI: 10100 + i}
		objects := []model.Object{n, handlertest.Port(byte(0x80+i), n.ID, "10.30.0.11", "c1")}
		for host := range routes / 10 {
			objects = append(objects, learnedMAC(n.EVPN.VNI, host))
		}
		l.Put(objects...)
	}
	return l
}

func addAndDeleteARoute(l *handlertest.Lab) {
	r := learnedMAC(10100, 5000)
	l.Put(r)
	l.Delete(r.Kind(), r.Key())
}

func TestTheCostOfARouteDoesNotGrowWithTheOthers(t *testing.T) {
	allocations := func(routes int) float64 {
		l := withRoutes(t, routes)
		return testing.AllocsPerRun(5, func() { addAndDeleteARoute(l) })
	}
	if few, many := allocations(100), allocations(2000); many > 2*few {
		t.Errorf("a route costs %.0f allocations among 100, and %.0f among 2,000", few, many)
	}
}

func BenchmarkOneMoreRoute(b *testing.B) {
	for _, routes := range []int{400, 40000} {
		b.Run(fmt.Sprint(routes), func(b *testing.B) {
			l := withRoutes(b, routes)
			for b.Loop() {
				addAndDeleteARoute(l)
			}
		})
	}
}
