package openflow_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"net"
	"sync/atomic"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/openflow"
	"kvnet/southbound/openflow/oftest"
)

// disconnections counts what an Observer is told.
type disconnections struct {
	state.Observer
	count atomic.Int32
}

func (d *disconnections) SwitchDisconnected(id model.DPID, reason string) {
	d.count.Add(1)
	d.Observer.SwitchDisconnected(id, reason)
}

func TestAuthorizedSessionTakesOverWithoutADisconnection(t *testing.T) {
	p, observer := newPKI(t), &disconnections{}
	c := asMaster(start(t, func(c *openflow.Config) { observer.Observer, c.Observer = c.Observer, observer }))
	config, err := openflow.NewTLS(openflow.TLSFiles{Cert: p.server.Cert, Key: p.server.Key, CA: p.server.CA}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	ln, served := loopback(t), make(chan error, 1)
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		served <- c.ServeAuthorized(ctx, ln, config, func(cert *x509.Certificate, d model.DPID) error {
			if cert.Subject.CommonName != "switch" || d != 3 {
				return errors.New("not this node's")
			}
			return nil
		})
	}()
	t.Cleanup(func() {
		cancel()
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	play := func(d model.DPID, overTLS bool) (ended <-chan struct{}) {
		var conn net.Conn
		var err error
		if overTLS {
			conn, err = tls.Dial("tcp", ln.Addr().String(), p.client(t))
		} else {
			conn, err = net.Dial("tcp", c.addr.String())
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		done := make(chan struct{})
		go func() { defer close(done); _ = oftest.New(d, "p1").Serve(conn) }()
		return done
	}
	requireEnd := func(what string, ended <-chan struct{}) {
		t.Helper()
		select {
		case <-ended:
		case <-until(t).Done():
			t.Fatalf("%s stays open", what)
		}
	}

	plaintext := play(3, false)
	c.master(t, 3)
	if got := c.UnauthorizedSessions(); len(got) != 1 || got[0] != c.Session(3) {
		t.Errorf("%d sessions are unauthorized, want the plaintext one", len(got))
	}
	requireEnd("a session with another node's datapath id", play(4, true))
	play(3, true)
	requireEnd("the replaced plaintext session", plaintext)
	eventually(t, "the switch is connected over TLS", func() bool { return c.db.Snapshot().Switch(3).TLS })
	requireEnd("a plaintext session beside the authorized one", play(3, false))
	if n := observer.count.Load(); n != 0 || c.db.Snapshot().Switch(4) != nil {
		t.Errorf("%d disconnections were reported; switch 4: %v", n, c.db.Snapshot().Switch(4))
	}
	// Listing a session allocates, even if it is left out afterwards.
	listsNothing := func() bool { return testing.AllocsPerRun(100, func() { c.UnauthorizedSessions() }) == 0 }
	if !listsNothing() {
		t.Error("UnauthorizedSessions visits the authorized session or the replaced one")
	}
	c.Session(3).Close("test")
	eventually(t, "the end of the authorized session is reported", func() bool { return observer.count.Load() == 1 })
	play(5, false)
	c.master(t, 5)
	c.Session(5).Close("test")
	eventually(t, "an unauthorized session that has ended is forgotten", listsNothing)
}
