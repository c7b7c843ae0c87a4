package all_test

import (
	"log/slog"
	"slices"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"kvnet/handlers/all"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/openflow"
	"kvnet/southbound/reconcile"
)

// unreadSwitch is a switch whose rules the engine does not know.
type unreadSwitch struct{ reconcile.Session }

func (unreadSwitch) DPID() model.DPID { return 0xa1 }

func TestEachReceiverGetsAPacketWithAnUnknownCookieOnce(t *testing.T) {
	db, log := state.New(), slog.New(slog.DiscardHandler)
	engine := reconcile.New(reconcile.Config{DB: db, Handlers: all.Handlers(), Logger: log})
	received := map[string]int{} // by the feature's handler
	var sources []string
	all.NewServices(prometheus.NewRegistry()).ForTerm(t.Context(), all.Leader{DB: db, Logger: log,
		Subscribe: func(_ all.Receiver, handlers ...string) {
			name := handlers[0]
			received[name], sources = 0, append(sources, handlers...)
			engine.Subscribe(func(model.DPID, uint32, []byte) { received[name]++ }, handlers...)
		},
	})
	engine.PacketIn(unreadSwitch{}, openflow.PacketIn{Cookie: 42})
	for name, n := range received {
		if n != 1 {
			t.Errorf("%s got the packet %d times", name, n)
		}
	}
	for _, handler := range []string{"dhcp", "health", "lb", "liveness", "moving", "routerarp", "snat", "virtualip"} {
		if !slices.Contains(sources, handler) {
			t.Errorf("packets of %s have no receiver", handler)
		}
	}
}
