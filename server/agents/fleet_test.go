package agents

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"testing"
	"time"

	"kvnet/agentapi"
	"kvnet/agentapi/pki"
	"kvnet/cluster/leader"
	"kvnet/cluster/store"
	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/model/connlog"
	"kvnet/model/state"
)

// These delays make the servers publish the state after each write, which is the worst case.
const (
	decisionDelay = batchDelay + namesDelay
	writeInterval = 2 * time.Second
)

// fleet is a Service, the leader's decisions and an agent for each node. It needs a synctest bubble.
type fleet struct {
	t  *testing.T
	db *state.DB

	mu       sync.Mutex // also orders the writes
	received map[string]traffic
}

// traffic counts the bodies of settings, and the lines of the names stream.
type traffic struct{ responses, bytes int }

func startFleet(t *testing.T, objects []model.Object) *fleet {
	time.Sleep(time.Until(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC))) // a bubble begins before the CA is valid
	f := &fleet{t: t, db: state.New(), received: map[string]traffic{}}
	for _, o := range objects {
		*o.Revisions() = model.Meta{Created: 1, Modified: 1}
	}
	must(t, f.db.Replace(1, objects))
	for n := range f.db.Snapshot().Nodes() {
		for _, d := range state.NodeBridges(n) {
			f.db.SwitchConnected(model.Switch{DPID: d}, nil)
		}
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	run := func(work func(context.Context) error) {
		running.Go(func() {
			if err := work(t.Context()); err != nil && t.Context().Err() == nil {
				t.Error(err)
			}
		})
	}
	log := slog.New(slog.DiscardHandler)
	run(leader.NewDecider(leader.DeciderConfig{DB: f.db, Store: f, UnmanagedBridges: true, Logger: log}).Run)
	time.Sleep(time.Minute)

	succeed := func(context.Context) error { return nil }
	s, err := New(Config{
		DB: f.db, Authority: newAuthority(t, 1), Logger: log, CatchUp: succeed, CheckCorrected: succeed, Connections: connlog.NewRecent(),
	})
	must(t, err)
	ln := &pipeListener{t: t, conns: make(chan net.Conn), closed: make(chan struct{})}
	run(func(ctx context.Context) error { return s.Serve(ctx, ln) })
	time.Sleep(time.Second)
	for n := range f.db.Snapshot().Nodes() {
		config := newCredentials(t, s.c.Authority, pki.Identity{Node: n.Hostname}, time.Now()).config()
		transport := &http.Transport{TLSClientConfig: config, DialContext: ln.dial}
		run(func(ctx context.Context) error { return f.pollSettings(ctx, transport, n.Hostname) })
		run(func(ctx context.Context) error { return f.readNames(ctx, transport, n.Hostname) })
	}
	time.Sleep(time.Second / 2) // so that no write coincides with a keepalive
	if got, want := len(f.take()), len(f.db.Snapshot().Keys(model.KindNode)); got != want {
		t.Fatalf("%d of %d agents are served", got, want)
	}
	return f
}

// Decide implements leader.DecisionStore.
func (f *fleet) Decide(ctx context.Context, _ store.Term, decisions []store.Decision) (int64, error) {
	if !pause.For(ctx, decisionDelay) {
		return 0, ctx.Err()
	}
	var events []state.Event
	for _, d := range decisions {
		o := cmp.Or(d.New, d.Old)
		events = append(events, state.Event{Kind: o.Kind(), Key: o.Key(), Object: d.New})
	}
	return f.apply(events...)
}

func (f *fleet) apply(events ...state.Event) (int64, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	snap := f.db.Snapshot()
	revision := snap.Revision() + 1
	for _, e := range events {
		if e.Object == nil {
			continue
		}
		meta := model.Meta{Created: revision, Modified: revision}
		if old := snap.Get(e.Kind, e.Key); old != nil {
			meta.Created = old.Revisions().Created
		}
		*e.Object.Revisions() = meta
	}
	return revision, f.db.Apply(revision, events)
}

func (f *fleet) write(e state.Event) {
	_, err := f.apply(e)
	must(f.t, err)
	time.Sleep(writeInterval)
}

func (f *fleet) count(node string, bytes int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.received[node] = traffic{f.received[node].responses + 1, f.received[node].bytes + bytes}
}

// take returns what each agent has received since the last call.
func (f *fleet) take() map[string]traffic {
	f.mu.Lock()
	defer f.mu.Unlock()
	received := f.received
	f.received = map[string]traffic{}
	return received
}

func get(ctx context.Context, transport *http.Transport, path, etag string) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://server"+path, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("If-None-Match", etag)
	response, err := transport.RoundTrip(request)
	if err == nil && response.StatusCode >= http.StatusBadRequest {
		response.Body.Close()
		return nil, fmt.Errorf("GET %s: %s", path, response.Status)
	}
	return response, err
}

func (f *fleet) pollSettings(ctx context.Context, transport *http.Transport, node string) error {
	for etag := ""; ; {
		response, err := get(ctx, transport, agentapi.SettingsPath, etag)
		if err != nil {
			return err
		}
		body, err := io.ReadAll(response.Body)
		response.Body.Close()
		if err != nil {
			return err
		}
		if response.StatusCode == http.StatusOK {
			etag = response.Header.Get("ETag")
			f.count(node, len(body))
		}
	}
}

func (f *fleet) readNames(ctx context.Context, transport *http.Transport, node string) error {
	response, err := get(ctx, transport, agentapi.NamesPath, "")
	if err != nil {
		return err
	}
	defer response.Body.Close()
	began := time.Now()
	for lines := bufio.NewReader(response.Body); ; {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return err
		}
		if isKeepalive := time.Since(began)%agentapi.NamesKeepalive == namesDelay; !isKeepalive {
			f.count(node, len(line))
		}
	}
}

// pipeListener accepts connections in memory. A socket would stop the clock of a bubble.
type pipeListener struct {
	t      *testing.T
	conns  chan net.Conn
	closed chan struct{}
}

func (l *pipeListener) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	context.AfterFunc(l.t.Context(), func() { _ = client.Close() }) // TLS would block while it closes a pipe that nobody reads
	select {
	case l.conns <- server:
		return client, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	close(l.closed)
	return nil
}

func (*pipeListener) Addr() net.Addr { return net.TCPAddrFromAddrPort(netip.AddrPort{}) }
