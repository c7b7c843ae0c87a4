// Package dns answers the DNS queries of a host's VMs for local names, on each bridge that the servers name.
package dns

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"kvnet/agent/duty"
	"kvnet/agent/host/bridgeconn"
	"kvnet/handlers/dns"
	"kvnet/handlers/dns/localdns"
	"kvnet/southbound/desired"
	"kvnet/southbound/openflow"
)

var task = duty.Task{Name: "dns", Goal: "answer local DNS names"}

// Duty holds a lease on each bridge. The leader takes over when that expires.
type Duty struct {
	duty.NoCleanup
	local, forwarded prometheus.Counter
	bridges          *bridgeconn.Set
	names            atomic.Pointer[localdns.Directory]
	// stale names are used only where no leader answers.
	stale atomic.Bool
}

// New returns a duty that holds no lease, and so gets no query, before its first Apply.
func New(env duty.Env) *Duty {
	queries := env.Metrics.NewCounterVec(prometheus.CounterOpts{
		Name: "kvnet_agent_dns_queries_total", Help: "DNS queries of VMs, by result: local or forwarded.",
	}, []string{"result"})
	d := &Duty{local: queries.WithLabelValues("local"), forwarded: queries.WithLabelValues("forwarded")}
	d.bridges = bridgeconn.New(bridgeconn.Config{
		RunDir: env.RunDir, ID: dns.AgentID, Open: d.open, Interval: dns.RenewInterval, Backlog: true,
		Report: func(err error) { env.Status.Record(task, err) },
	})
	return d
}

// Info implements duty.Duty.
func (*Duty) Info() duty.Info { return duty.Info{Tasks: []duty.Task{task}} }

// Apply implements duty.Duty.
func (d *Duty) Apply(_ context.Context, in duty.Input) duty.Result {
	d.names.Store(in.Stream.Names)
	d.stale.Store(in.Stream.Stale)
	d.bridges.Want(in.Stream.Bridges)
	return duty.Result{}
}

// Run serves the bridges.
func (d *Duty) Run(ctx context.Context, _ func()) { d.bridges.Run(ctx) }

// open holds the lease of a bridge, and reacts to its queries.
func (d *Duty) open(_ string, conn *openflow.Local) bridgeconn.Handler {
	return bridgeconn.Handler{
		Tick: func() error {
			if d.stale.Load() {
				return conn.Hold(dns.StaleAgentLease)
			}
			return conn.Hold(dns.AgentLease)
		},
		Packet: func(p openflow.PacketIn) error { return d.react(conn, p) },
	}
}

func (d *Duty) react(conn *openflow.Local, p openflow.PacketIn) error {
	reaction := dns.React(d.names.Load(), desired.Packet{InPort: p.InPort, Frame: p.Data, Register: p.Address})
	if reaction.Local {
		d.local.Inc()
	} else {
		d.forwarded.Inc()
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
