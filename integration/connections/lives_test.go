package connections

import (
	"context"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"
)

// muted is an end whose data is lost from some moment on.
type muted struct {
	net.Conn
	now atomic.Bool
}

func (m *muted) Write(b []byte) (int, error) {
	if m.now.Load() {
		return len(b), nil
	}
	return m.Conn.Write(b)
}

// Whoever speaks on a connection, it lives on exactly if the data of both ends arrives.
func TestAConnectionLivesOnIfDataPassesInBothDirections(t *testing.T) {
	s := newServices()
	t.Cleanup(s.close)
	here := func(f func() error) error { return f() }
	if err := s.serve(here, netip.MustParseAddrPort("127.0.0.1:0")); err != nil {
		t.Fatal(err)
	}
	at := netip.MustParseAddrPort(s.listeners[0].Addr().String())
	for _, k := range kinds {
		for _, c := range []struct {
			name           string
			client, server bool // whose data is lost
		}{{"whole", false, false}, {"client is not heard", true, false}, {"server is not heard", false, true}} {
			t.Run(string(k)+", "+c.name, func(t *testing.T) {
				t.Parallel()
				client, server, err := s.open(t.Context(), here, at)
				if err != nil {
					t.Fatal(err)
				}
				ends := []*muted{{Conn: client}, {Conn: server}}
				f := &fleet{}
				f.connections = []*connection{start(k, ends[0], ends[1], &f.round)}
				defer f.close()
				ends[0].now.Store(c.client)
				ends[1].now.Store(c.server)
				f.next()
				limit := time.Minute
				if c.client || c.server {
					limit = time.Second
				}
				ctx, cancel := context.WithTimeout(t.Context(), limit)
				defer cancel()
				f.wait(ctx)
				if got, _, err := f.connections[0].state(f.round.Load()); err != nil || got == (c.client || c.server) {
					t.Errorf("lives on: %t, %v", got, err)
				}
			})
		}
	}
}
