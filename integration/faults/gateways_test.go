package faults

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"kvnet/integration/cluster"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/server"
)

// gatewayFaults are the cases about gateways. They pass with bridges that forward in the
// kernel, too.
var gatewayFaults = []fault{
	{name: "gateway: control cable out", own: true, inject: controlCableOut},
	{name: "gateway: all cables out", own: true, inject: func(f *field) error { return allCablesOut(f, false) }},
	{name: "gateway: all cables out with the leader", own: true, inject: func(f *field) error { return allCablesOut(f, true) }},
	{name: "gateway: br-int late after a restart", own: true, inject: lateBridge},
	{name: "gateway: br-int reconnects first", own: true, inject: integrationBridgeFirst},
	{name: "gateway: restart, equal uplinks", own: true, inject: restartWith(func(*field) error { return nil })},
	{name: "gateway: restart, standby has one uplink", own: true, inject: restartWith(standbyHasOneUplink)},
	{name: "gateway: restart, standby's LAN is dead", own: true, inject: restartWith(deadOnStandby(lab.BrFlt))},
	{name: "gateway: restart, standby's WAN is dead", own: true, inject: restartWith(deadOnStandby(lab.BrExternal))},
}

const (
	// newWay is what new connections may wait for another gateway, in the median.
	newWay = 3 * time.Second
	// oldWay is how long none may succeed while a gateway comes back.
	oldWay = time.Second
)

// size is that of a cluster for cases that don't need several servers. The emulated machine
// with a kernel of its own is slow, so there it is 1.
func size() int {
	if ovs.InKernel() {
		return 1
	}
	return servers
}

// bridgesOf are the names of a node's bridges that have a controller.
func (f *field) bridgesOf(node string) (out []string) {
	for _, b := range f.Controlled {
		if b.Node == node {
			out = append(out, b.Name())
		}
	}
	return out
}

// mute keeps all back that a node and the servers say to each other. Connections stay
// open, as with a cable that is out.
func (f *field) mute(node string) {
	for _, m := range f.Members {
		m.Relay.Freeze(f.bridgesOf(node)...)
	}
}

func (f *field) unmute(node string) {
	for _, m := range f.Members {
		m.Relay.Thaw(f.bridgesOf(node)...)
	}
}

// gatewayOf is the gateway of the router, as the leader says.
func (f *field) gatewayOf() (string, error) {
	m, err := f.WaitLeader(f.ctx, soon)
	if err != nil {
		return "", err
	}
	r, err := m.Router(f.ctx, cluster.Router)
	return r.Gateway, err
}

// The gateway can't be told anything for a minute, but forwards: nothing is lost, and no
// new connection fails. A change waits for it.
func controlCableOut(f *field) error {
	return f.own(size(), false, func() error {
		calls := f.StartCalls(f.ctx)
		err := errors.Join(f.deafFor(lab.Gateway, time.Minute), f.WaitNodes(f.ctx, f.leader))
		made, failed := calls.Stop()
		f.note("%d new connections", made)
		return errors.Join(err, failed)
	})
}

func (f *field) deafFor(node string, d time.Duration) error {
	f.mute(node)
	defer f.unmute(node)
	began := time.Now()
	if err := rest(f, 5*time.Second); err != nil {
		return err
	}
	aside := cluster.VM{Name: "late", MAC: "fa:16:3e:00:00:99", IP: "192.168.10.99"}
	if err := f.leader.Write(f.ctx, http.MethodPost, server.NetworkingPath+"/port", cluster.PortBody(aside)); err != nil {
		return err
	}
	if err := cluster.Await(f.ctx, soon, "the change to wait for the gateway", func() error {
		_, waiting, err := f.leader.Flows(f.ctx, "", "snat/"+cluster.Router)
		if err == nil && !slices.ContainsFunc(waiting, func(w server.Waiting) bool { return strings.Contains(w.For, "to reconnect") }) {
			err = fmt.Errorf("what waits is %v", waiting)
		}
		return err
	}); err != nil {
		return err
	}
	if err := rest(f, d-time.Since(began)); err != nil {
		return err
	}
	gateway, err := f.leader.Router(f.ctx, cluster.Router)
	if err == nil && gateway.Gateway != node {
		err = fmt.Errorf("the router has moved to %s", gateway.Gateway)
	}
	return err
}

// A gateway loses all its cables, also together with the leader, and gets them back.
func allCablesOut(f *field, withLeader bool) (err error) {
	n := 1
	if withLeader {
		n = servers
	}
	if f.World, err = started(f.ctx, n, false); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			for _, m := range f.Members {
				f.note("log of %s:\n%s\n", m.Name, m.LogTail())
			}
		}
		err = f.end(err)
	}()
	if err := lab.SpeedUpLearning(f.ctx, f.Flat); err != nil {
		return err
	}
	var outages, gaps []time.Duration
	for range 5 {
		outage, gap, err := f.cablesOut(withLeader)
		if err != nil {
			return err
		}
		outages, gaps = append(outages, outage.Round(10*time.Millisecond)), append(gaps, gap.Round(10*time.Millisecond))
	}
	f.note("new connections work again after %s (median %s); longest gaps when it comes back %s", outages, median(outages), gaps)
	if m := median(outages); m > newWay {
		err = fmt.Errorf("new connections work again after %s in the median", m)
	}
	if g := slices.Max(gaps); g > oldWay {
		err = errors.Join(err, fmt.Errorf("no connection could be made for %s when the gateway came back", g))
	}
	return err
}

func (f *field) cablesOut(withLeader bool) (outage, gap time.Duration, err error) {
	if f.leader, err = f.WaitLeader(f.ctx, soon); err != nil {
		return 0, 0, err
	}
	if err := f.WaitNodes(f.ctx, f.leader); err != nil {
		return 0, 0, err
	}
	name, err := f.gatewayOf()
	if err != nil {
		return 0, 0, err
	}
	gateway := f.Node(name)
	if withLeader {
		if err := f.leader.Filter(f.ctx); err != nil {
			return 0, 0, err
		}
	}
	calls := f.StartCalls(f.ctx)
	defer func() { _, _ = calls.Stop() }()
	if err := rest(f, time.Second); err != nil {
		return 0, 0, err
	}
	out := time.Now()
	f.mute(name)
	if err := gateway.Unplug(f.ctx); err != nil {
		return 0, 0, err
	}
	if withLeader {
		if err := cutPower(f); err != nil {
			return 0, 0, err
		}
	}
	if outage, err = calls.Outage(f.ctx, out, 2*time.Second); err != nil {
		f.noteMegaflows()
		return 0, 0, err
	}
	if withLeader {
		if err := errors.Join(f.Heal(f.ctx), f.restart(f.leader)); err != nil {
			return 0, 0, err
		}
	}
	// Its switches come back later than its cables. Until then it answers, too, when
	// somebody asks for the router.
	back := time.Now()
	if err := gateway.Plug(f.ctx); err != nil {
		return 0, 0, err
	}
	for range 3 {
		if err := errors.Join(rest(f, 2*time.Second), f.forgetNeighbours()); err != nil {
			return 0, 0, err
		}
	}
	f.unmute(name)
	m, err := f.WaitLeader(f.ctx, soon)
	if err == nil {
		err = f.WaitNodes(f.ctx, m)
	}
	if err == nil {
		err = rest(f, 5*time.Second)
	}
	return outage, calls.Gap(back), err
}

// noteMegaflows records what the gateways have cached. The saved rules do not show a stale flow.
func (f *field) noteMegaflows() {
	for _, gateway := range f.Gateways {
		flows, err := f.Node(gateway).Megaflows(f.ctx)
		f.note("megaflows of %s (error: %v):\n%s\n", gateway, err, flows)
	}
}

// forgetNeighbours has the VM and the upstream router ask for MACs again.
func (f *field) forgetNeighbours() error {
	return errors.Join(
		f.Host(cluster.VMs[2].Name).NS.IP(f.ctx, "neigh", "flush", "dev", "eth0"),
		f.Host(lab.External).NS.IP(f.ctx, "neigh", "flush", "dev", "eth0"),
	)
}

// The server is started again, and the gateway's br-int connects 15 s later.
func lateBridge(f *field) error {
	return f.own(1, false, func() error {
		calls := f.StartCalls(f.ctx)
		m, late := f.Members[0], lab.Gateway+"/"+lab.BrInt
		err := m.Stop()
		m.Relay.Hold(late)
		err = errors.Join(err, m.Start(f.ctx))
		err = errors.Join(err, rest(f, 15*time.Second))
		m.Relay.Admit(late)
		if err == nil {
			err = m.Relay.WaitConnected(f.ctx)
		}
		if err == nil {
			err = errors.Join(f.WaitNodes(f.ctx, m), rest(f, 5*time.Second))
		}
		made, failed := calls.Stop()
		f.note("%d new connections", made)
		return errors.Join(err, failed)
	})
}

// After an outage of the control link that outlasts every grace, br-int reconnects before the other bridges.
func integrationBridgeFirst(f *field) error {
	return f.own(1, false, func() error {
		relay, bridges := f.leader.Relay, f.bridgesOf(lab.Gateway)
		relay.Hold(bridges...)
		defer relay.Admit(bridges...)
		if err := rest(f, 10*time.Second); err != nil {
			return err
		}
		if err := cluster.Await(f.ctx, soon, "every bridge to dial", func() error {
			for _, bridge := range bridges {
				if relay.Waiting(bridge) == 0 {
					return fmt.Errorf("%s has no connection", bridge)
				}
			}
			return nil
		}); err != nil {
			return err
		}
		relay.Admit(lab.Gateway + "/" + lab.BrInt)
		err := rest(f, 500*time.Millisecond)
		relay.Admit(bridges...)
		if err := errors.Join(err, f.WaitNodes(f.ctx, f.leader)); err != nil {
			return err
		}
		gateway, err := f.gatewayOf()
		if err == nil && gateway != lab.Gateway {
			err = fmt.Errorf("the router has moved to %s", gateway)
		}
		return err
	})
}
