// Package respond answers DHCP and does the routers' packet work in place of the leader, so that running VMs need no server.
// It has no data of its own: the rule that sends it a packet also sends what the response needs.
package respond

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kvnet/agent/duty"
	"kvnet/agent/host/bridgeconn"
	"kvnet/agent/host/ovs"
	"kvnet/handlers/all"
	"kvnet/southbound/openflow"
	"kvnet/southbound/ovsdb"
)

var (
	dhcpTask      = duty.Task{Name: all.AgentDHCP.Name, Goal: "answer DHCP"}
	routingTask   = duty.Task{Name: all.AgentRouting.Name, Goal: "resolve next hops and translate ICMP errors"}
	fragmentsTask = duty.Task{Name: all.AgentFragments.Name, Goal: "fragment packets"}
)

const (
	// tickInterval lets two renewals of the lease be lost.
	tickInterval = 500 * time.Millisecond
	// drainTime is how long cached flows may still send packets here after the lease has gone.
	drainTime = time.Second
)

// Duty holds a lease on each bridge. The leader responds when that has ended.
type Duty struct {
	duty.NoCleanup
	dhcp, routing, fragments *bridgeconn.Set
	packets                  *prometheus.CounterVec
	drops                    *dropReport
	hasHeld, stopping        atomic.Bool
}

// New returns a duty that serves no bridge before its first Apply.
func New(env duty.Env) *Duty {
	d := &Duty{
		packets: env.Metrics.NewCounterVec(prometheus.CounterOpts{
			Name: "kvnet_agent_packets_total", Help: "Packets that the agent took in place of the leader, by task and result.",
		}, []string{"task", "result"}),
		drops: &dropReport{last: map[uint32]time.Time{}, total: env.Metrics.NewCounter(prometheus.CounterOpts{
			Name: "kvnet_agent_oversized_packets_dropped_total", Help: "Packets that exceeded an MTU and the rate at which routers fragment.",
		})},
	}
	serve := func(task duty.Task, s all.AgentService, extend func(*openflow.Local, bridgeconn.Handler) bridgeconn.Handler) *bridgeconn.Set {
		return bridgeconn.New(bridgeconn.Config{
			RunDir: env.RunDir, ID: s.ID, Interval: tickInterval,
			Open: func(bridge string, conn *openflow.Local) bridgeconn.Handler {
				c := &connection{bridge: bridge, send: conn.Send, responder: s.New(), packets: d.packets.MustCurryWith(prometheus.Labels{"task": task.Name})}
				return extend(conn, bridgeconn.Handler{Tick: c.tick, Packet: c.packet})
			},
			Report: func(err error) { env.Status.Record(task, err) },
		})
	}
	d.dhcp = serve(dhcpTask, all.AgentDHCP, d.withLease)
	d.routing = serve(routingTask, all.AgentRouting, d.withLease)
	d.fragments = serve(fragmentsTask, all.AgentFragments, d.drops.withReadings)
	return d
}

// Info implements duty.Duty.
func (*Duty) Info() duty.Info {
	return duty.Info{Tasks: []duty.Task{dhcpTask, routingTask, fragmentsTask}}
}

// Apply implements duty.Duty.
func (d *Duty) Apply(_ context.Context, in duty.Input) duty.Result {
	if in.Settings != nil && in.OVSDB.Err == nil {
		exists := map[string]bool{} // the servers name a bridge before the leader has created it
		for bridge := range in.OVSDB.Tables.All(ovs.TableBridge) {
			exists[ovsdb.Atom[string](bridge, "name")] = true
		}
		existing := func(names []string) []string {
			return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !exists[name] })
		}
		d.dhcp.Want(existing(in.Settings.Respond.VMBridges))
		d.routing.Want(existing(in.Settings.Respond.RouterBridges))
		d.fragments.Want(existing(in.Settings.Respond.RouterBridges))
	}
	return duty.Result{Problems: d.drops.problems(time.Now())}
}

// Run serves the bridges. When ctx ends, it hands them over to the leader without losing a packet.
func (d *Duty) Run(ctx context.Context, _ func()) {
	serving, stop := context.WithCancel(context.WithoutCancel(ctx))
	var wg sync.WaitGroup
	for _, bridges := range []*bridgeconn.Set{d.dhcp, d.routing, d.fragments} {
		wg.Go(func() { bridges.Run(serving) })
	}
	<-ctx.Done()
	d.stopping.Store(true)
	if d.hasHeld.Load() {
		time.Sleep(tickInterval + drainTime)
	}
	stop()
	wg.Wait()
}

// withLease makes a connection hold the lease of its bridge.
func (d *Duty) withLease(conn *openflow.Local, h bridgeconn.Handler) bridgeconn.Handler {
	opened := time.Now()
	hold := func() error {
		switch lease := all.AgentLease; {
		case d.stopping.Load():
			return conn.Send(openflow.DeleteFlows(lease.Table, lease.Cookie(), ^uint64(0)))
		case time.Since(opened) < tickInterval: // the connection for fragments may not be open yet
			return nil
		default:
			d.hasHeld.Store(true)
			return conn.Hold(lease)
		}
	}
	return bridgeconn.Handler{Packet: h.Packet, Tick: func() error { return errors.Join(hold(), h.Tick()) }}
}
