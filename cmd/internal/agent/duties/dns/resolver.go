// Package dns answers the DNS queries of a host's VMs for local names, on each bridge that the servers name.
package dns

import (
	"context"
	"errors"
	"net/netip"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"kvnet/cmd/internal/agentapi"
	"kvnet/cmd/internal/host/bridgeconn"
	"kvnet/handlers/dns"
	"kvnet/internal/localdns"
	"kvnet/southbound/desired"
	"kvnet/southbound/openflow"
)

// Config configures a Resolver.
type Config struct {
	// RunDir has the management sockets of the bridges.
	RunDir string
	// Local and Forwarded count queries.
	Local, Forwarded prometheus.Counter
	// Report gets the failures of all bridges, or nil, whenever they may have changed.
	Report func(error)
}

// Resolver holds no lease, and so gets no query, before its first Update.
type Resolver struct {
	c       Config
	names   atomic.Pointer[localdns.Directory]
	stale   atomic.Bool
	bridges *bridgeconn.Set
}

// New makes a Resolver.
func New(c Config) *Resolver {
	r := &Resolver{c: c}
	r.bridges = bridgeconn.New(bridgeconn.Config{RunDir: c.RunDir, ID: dns.AgentID, Open: r.open, Interval: dns.RenewInterval, Report: c.Report})
	return r
}

// Update takes in a line of a server's stream. The first replaces all names.
func (r *Resolver) Update(n agentapi.Names, first bool) {
	names := r.names.Load()
	if first {
		names = new(localdns.Directory)
	}
	names.Apply(n.Update)
	r.names.Store(names)
	r.stale.Store(false)
	r.bridges.Want(n.Bridges)
}

// Names returns the sum of all updates, of which there must have been one.
func (r *Resolver) Names() agentapi.Names {
	return agentapi.Names{Update: r.names.Load().All(), Bridges: r.bridges.Wanted()}
}

// SetStale says that the stream has ended. The names are still used where no leader answers.
func (r *Resolver) SetStale() { r.stale.Store(true) }

// NameOf returns the name by which the VMs of a network know an address, or "". There must have been an Update.
func (r *Resolver) NameOf(network string, ip netip.Addr) string {
	return r.names.Load().NameOf(localdns.ZoneOf(network), ip)
}

// Run serves the bridges until ctx ends.
func (r *Resolver) Run(ctx context.Context) { r.bridges.Run(ctx) }

// open holds the lease of a bridge, and reacts to its queries.
func (r *Resolver) open(conn *openflow.Local) bridgeconn.Handler {
	return bridgeconn.Handler{
		Tick: func() error {
			if r.stale.Load() {
				return conn.Hold(dns.StaleAgentLease)
			}
			return conn.Hold(dns.AgentLease)
		},
		Packet: func(p openflow.PacketIn) error { return r.react(conn, p) },
	}
}

func (r *Resolver) react(conn *openflow.Local, p openflow.PacketIn) error {
	reaction := dns.React(r.names.Load(), desired.Packet{InPort: p.InPort, Frame: p.Data, Register: p.Address})
	if reaction.Local {
		r.c.Local.Inc()
	} else {
		r.c.Forwarded.Inc()
	}
	m, err := openflow.PacketFrom(p.InPort, reaction.Actions, reaction.Frame)
	if errors.Is(err, openflow.ErrTooLarge) { // a guest must not be able to end the connection
		return nil
	}
	if err != nil {
		return err
	}
	return conn.Send(m)
}
