package decide_test

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

func TestAPoolHasWhatNobodyHas(t *testing.T) {
	ip := netip.MustParseAddr
	n := &model.Network{ID: "n", Name: "n", GatewayIP: ip("10.0.0.1")}
	router := &model.Router{Name: "r", External: &model.External{IPText: "10.0.0.3", NetworkID: "n"}, Peer: &model.PeerRouter{IP: ip("10.0.0.4")}}
	tables := state.New()
	if err := tables.Replace(1, []model.Object{
		n, router,
		&model.LoadBalancer{Name: "b", NetworkID: "n", VIP: ip("10.0.0.2")},
		&model.FloatingIP{ID: "f", RouterName: "r", FloatingIP: ip("10.0.0.5")},
		&model.Port{MAC: model.MAC{2, 1}, NetworkID: "n", IP: ip("10.0.0.6")},
		&model.Port{MAC: model.MAC{2, 2}, NetworkID: "other", IP: ip("10.0.0.7")},
	}); err != nil {
		t.Fatal(err)
	}
	db := tables.Snapshot()
	for _, c := range []struct {
		cidr, start, end string
		want             []string
	}{
		{"10.0.0.0/29", "10.0.0.0", "10.0.0.255", nil},
		{"10.0.0.0/28", "10.0.0.0", "10.0.0.9", []string{"10.0.0.7", "10.0.0.8", "10.0.0.9"}},
		{"10.0.0.0/28", "10.0.0.9", "10.0.0.6", []string{"10.0.0.7", "10.0.0.8", "10.0.0.9"}},
		{"10.0.0.0/28", "10.0.0.13", "192.0.2.1", []string{"10.0.0.13", "10.0.0.14"}},
		{"10.0.0.8/31", "10.0.0.0", "10.0.0.255", []string{"10.0.0.8", "10.0.0.9"}},
		{"10.0.0.8/28", "192.0.2.1", "192.0.2.9", nil},
		{"fd00::/64", "fd00::1", "fd00::9", nil},
		{"nonsense", "10.0.0.0", "10.0.0.9", nil},
	} {
		n.CIDR, n.IPPool = c.cidr, model.IPPool{Start: ip(c.start), End: ip(c.end)}
		pool := decide.AddressPoolOf(db.View, n)
		var got []string
		for range pool.Free() {
			a, ok := pool.Next(0)
			if !ok {
				t.Fatal("a free address isn't found")
			}
			got = append(got, a.String())
			pool.Use(a)
		}
		if _, ok := pool.Next(7); ok || !slices.Equal(got, c.want) {
			t.Errorf("%s, %s to %s: got %v, want %v", c.cidr, c.start, c.end, got, c.want)
		}
	}
	all := model.Network{CIDR: "0.0.0.0/0", IPPool: model.IPPool{Start: ip("0.0.0.0"), End: ip("255.255.255.255")}}
	if free := decide.AddressPoolOf(db.View, &all).Free(); free != 1<<32-2 {
		t.Errorf("%d addresses of all are free", free)
	}
}

// BenchmarkFreeAddress reports the cost of an allocation among 10,000 ports divided by that among 100.
// A scan of the network gives about 100.
func BenchmarkFreeAddress(b *testing.B) {
	ip := netip.MustParseAddr
	n := &model.Network{ID: "n", CIDR: "10.0.0.0/16", IPPool: model.IPPool{Start: ip("10.0.0.1"), End: ip("10.0.255.254")}}
	const scatter = 0x9e3779b97f4a7c15 // stands for the hash of a MAC
	allocate := func(db state.View, p *model.Port, from uint64) netip.Addr {
		pool := decide.AddressPoolOf(db, n)
		pool.Reserve(p)
		free, _ := pool.Next(from)
		return free
	}
	var views [2]state.View
	for i, ports := range []uint64{100, 10_000} {
		tables := state.New()
		for j := range ports {
			p := &model.Port{MAC: model.MAC{2, byte(j >> 8), byte(j)}, NetworkID: n.ID}
			p.IP = allocate(tables.Snapshot().View, p, j*scatter)
			if err := tables.Apply(int64(j+1), []state.Event{{Kind: p.Kind(), Key: p.Key(), Object: p}}); err != nil {
				b.Fatal(err)
			}
		}
		views[i] = tables.Snapshot().View
	}
	var took [2]time.Duration
	for j := uint64(10_000); b.Loop(); j++ {
		for i, db := range views {
			began := time.Now()
			if !allocate(db, &model.Port{}, j*scatter).IsValid() {
				b.Fatal("no address is free")
			}
			took[i] += time.Since(began)
		}
	}
	b.ReportMetric(float64(took[1])/float64(took[0]), "large/small")
}
