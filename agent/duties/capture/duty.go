package capture

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"sync"
	"sync/atomic"

	"kvnet/agent/duty"
	"kvnet/agent/host/firewall"
	"kvnet/agent/statedir"
	"kvnet/agentapi/pki"
	"kvnet/internal/pause"
	"kvnet/internal/unwind"
	"kvnet/southbound/externalids"
)

var task = duty.Task{Name: "capture", Goal: "listen for captures"}

// Duty keeps the capture port open at the node's management address.
type Duty struct {
	duty.NoCleanup
	env       duty.Env
	enabled   bool
	port      uint16
	firewalls firewall.InputCache

	// Apply writes these, and then signals applied. The address is invalid while the port is to be closed.
	credentials atomic.Pointer[statedir.Credentials]
	address     atomic.Pointer[netip.AddrPort]
	applied     chan struct{}
}

// New returns the duty.
func New(env duty.Env, enabled bool, port uint16) *Duty {
	d := &Duty{env: env, enabled: enabled, port: port, applied: make(chan struct{}, 1)}
	d.address.Store(&netip.AddrPort{})
	return d
}

// Info implements duty.Duty.
func (*Duty) Info() duty.Info {
	return duty.Info{Tasks: []duty.Task{task}, Keys: []string{externalids.AgentCapturePort, externalids.AgentAllowCapture}}
}

// Apply implements duty.Duty.
func (d *Duty) Apply(_ context.Context, in duty.Input) duty.Result {
	if !in.Enrolled() {
		return duty.Result{}
	}
	var address netip.AddrPort
	report := map[string]string{externalids.AgentCapturePort: "", externalids.AgentAllowCapture: ""}
	if d.enabled && in.IsNode() {
		address = netip.AddrPortFrom(in.Settings.ManagementIP.Unmap(), d.port)
		report[externalids.AgentCapturePort] = strconv.Itoa(int(d.port))
	}
	if address.IsValid() {
		report[externalids.AgentAllowCapture] = d.firewalls.Get().AllowAll(address)
	}
	d.credentials.Store(in.Credentials)
	d.address.Store(&address)
	pause.Wake(d.applied)
	return duty.Result{Report: report}
}

// Run serves the port. After a failure it tries again with the next Apply.
func (d *Duty) Run(ctx context.Context, _ func()) {
	server := NewServer(Config{Database: d.env.Database.Remote(), Logger: d.env.Log, Credentials: func() (*tls.Certificate, pki.Pin) {
		creds := d.credentials.Load()
		return &creds.Certificate, pki.PinOf(creds.ServerCA)
	}})
	for ctx.Err() == nil {
		var err error
		if address := *d.address.Load(); address.IsValid() {
			if err = d.serveAt(ctx, server, address); err == nil {
				continue
			}
		}
		d.env.Status.Record(task, err)
		select {
		case <-ctx.Done():
		case <-d.applied:
		}
	}
}

// serveAt returns nil when ctx ends or the address changes.
func (d *Duty) serveAt(ctx context.Context, server *Server, address netip.AddrPort) error {
	ln, err := new(net.ListenConfig).Listen(ctx, "tcp", address.String())
	if err != nil {
		return fmt.Errorf("--capture-port: %w", err)
	}
	d.env.Status.Record(task, nil)
	d.env.Log.Info("listening for captures", "address", address)
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	defer unwind.Wait(watcher.Wait)
	defer cancel()
	watcher.Go(func() {
		defer cancel()
		for *d.address.Load() == address {
			select {
			case <-ctx.Done():
				return
			case <-d.applied:
			}
		}
	})
	return server.Serve(ctx, ln)
}
