package state_test

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
)

func TestAForkReadsLikeADBWithTheSameWrites(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	const ports = 12
	mac := func(i int) model.MAC { return model.MAC{2, 0, 0, 0, 0, byte(i)} }
	address := func(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, byte(i)}) }
	write := func(dbs ...*state.DB) {
		p := &model.Port{MAC: mac(random.IntN(ports)), NetworkID: fmt.Sprint("n", random.IntN(2)), IP: address(random.IntN(ports))}
		e := state.Event{Kind: model.KindPort, Key: p.Key()}
		if random.IntN(3) > 0 {
			e.Object = p
		}
		for _, db := range dbs {
			must(t, db.Apply(db.Snapshot().Revision()+1, []state.Event{e}))
		}
	}
	read := func(s state.Snapshot) string {
		out := fmt.Sprintf("%d %d %v %p", s.Revision(), s.Len(model.KindPort), s.Keys(model.KindPort), s.Get(model.KindPort, ""))
		for _, network := range []string{"n0", "n1"} {
			out += fmt.Sprint(slices.Collect(s.PortsByNetwork(network)))
			for i := range ports {
				out += fmt.Sprintf("%p %v", s.Port(mac(i)), slices.Collect(s.AddressHolders(network, address(i))))
			}
		}
		return out
	}
	for range 20 {
		base, plain := state.New(), state.New()
		for range ports {
			write(base, plain)
		}
		origin := base.Snapshot()
		fork, atFork := origin.Fork(), read(origin)
		for range 2 * ports {
			before, want := fork.Snapshot(), read(plain.Snapshot())
			write(base)
			write(fork, plain)
			if got := read(before); got != want {
				t.Fatalf("the fork has\n%s\nwant\n%s", got, want)
			}
		}
		if read(origin) != atFork {
			t.Fatal("the fork has changed its base")
		}
	}
}
