package asker

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"testing"

	"kvnet/model"
)

type portsChange = func([]model.OtherPort) []model.OtherPort

type learnerFunc func(portsChange) error

func (f learnerFunc) OtherPortsChanged(_ context.Context, _ string, change portsChange) error {
	return f(change)
}

// A router may move at any moment, and its next gateway needs every port.
func TestAPortIsKnownUntilItIsStored(t *testing.T) {
	var (
		a             *Asker
		heard, stored []model.OtherPort
		failure       error
	)
	hear := func() {
		o := model.OtherPort{VM: netip.AddrPortFrom(netip.MustParseAddr("10.0.0.1"), uint16(1000+len(heard)))}
		heard = append(heard, o)
		a.ports.news["r1"] = append(a.ports.news["r1"], news{OtherPort: o})
	}
	known := func(when string) {
		if got := a.OtherPorts("r1", stored); !slices.Equal(got, heard) {
			t.Errorf("%s a write with error %v: %v, want %v", when, failure, got, heard)
		}
	}
	a = New(Config{Logger: slog.New(slog.DiscardHandler), Learner: learnerFunc(func(change portsChange) error {
		hear()
		known("during")
		if failure == nil {
			stored = change(stored)
		}
		return failure
	})})
	hear()
	for _, failure = range []error{nil, errors.New("no quorum"), nil} {
		a.ports.flush(t.Context())
		known("after")
	}
	if left := a.ports.news["r1"]; len(left) != 1 {
		t.Errorf("%v wait to be stored, want only the last", left)
	}
}

func TestUDPEntriesDisplaceOnlyEachOther(t *testing.T) {
	flow := func(vmPort, port int) news {
		vm := netip.AddrPortFrom(netip.MustParseAddr("10.0.0.1"), uint16(vmPort))
		return news{VM: vm, Port: uint16(port), UDP: true}
	}
	tcp := flow(1, 40001).OtherPort
	tcp.UDP = false
	got := after([]model.OtherPort{tcp}, []news{flow(1, 40001), flow(2, 40002), flow(3, 40001)})
	if want := []model.OtherPort{tcp, flow(2, 40002).OtherPort, flow(3, 40001).OtherPort}; !slices.Equal(got, want) {
		t.Errorf("after a new flow has got the port of an old one: %v, want %v", got, want)
	}

	var many []news
	for i := range 2 * portsOfARouter {
		many = append(many, flow(i, 50000+i))
	}
	if got = after(got, many); len(got) != 1+udpOfARouter || got[0] != tcp || got[udpOfARouter] != many[len(many)-1].OtherPort {
		t.Errorf("%d entries from %v to %v, want that of TCP and the latest %d", len(got), got[0], got[len(got)-1], udpOfARouter)
	}
}
