package connections

import (
	"errors"
	"fmt"
	"os"
	"time"

	"kvnet/integration/internal/workload"
	"kvnet/integration/lab"
	"kvnet/integration/server"
)

// event is a change under live connections.
type event struct {
	name string
	do   func(*world) error
	// quiet: the rules may be the same afterwards.
	quiet bool
	// near and far are how many connections may end, in percent: those where a VM speaks
	// first, and those where a machine outside does.
	near, far int
}

// changes follow each other in one lab. The balancer has the first three VMs in the beginning.
// Before all of them nothing happens: that shows what a busy machine does by itself.
var changes = []event{
	{name: "nothing", quiet: true, do: func(*world) error { return nil }},
	{name: "member added", do: func(w *world) error { return w.setMembers(vms[:4]...) }},
	{name: "member removed", do: func(w *world) error { return w.setMembers(vms[1:4]...) }},
	{name: "member replaced", do: func(w *world) error { return w.setMembers(vms[0], vms[2], vms[3]) }},
	{name: "planned move", do: move},
	{name: "move back", do: move},
	{name: "gateway dead", do: cablesOut, far: 2},
	{name: "gateway back", do: cablesIn},
}

// crowded is the death of a gateway with many connections to one port of a server. A few of
// them have the same port at two VMs.
var crowded = event{name: "gateway dead, one port", do: cablesOut, near: 1, far: 1}

func move(w *world) error {
	_, other := w.gateway()
	return w.move(other)
}

func cablesOut(w *world) error {
	serves, _ := w.gateway()
	return w.Node(serves).Unplug(w.ctx)
}

func cablesIn(w *world) error {
	_, dead := w.gateway()
	return w.Node(dead).Plug(w.ctx)
}

// upgrade puts the present server in the place of an earlier one.
var upgrade = event{name: "upgrade", quiet: true, do: func(w *world) (err error) {
	if err := w.Stop(); err != nil {
		return err
	}
	if w.Binary, err = server.Binary(); err != nil {
		return err
	}
	if err := w.Start(w.ctx); err != nil {
		return err
	}
	w.WaitComplete(w.ctx)
	return nil
}}

// drain empties the gateway as an administrator does, and lets it serve again.
var drain = event{name: "gateway drained", do: func(w *world) error {
	serves, _ := w.gateway()
	for _, call := range []string{"drain", "undrain"} {
		cmd := w.NS.Command(w.ctx, w.Binary, "gateway", call, serves)
		cmd.Env = append(os.Environ(), "KVNET_PASSWORD=rocks")
		out, err := cmd.CombinedOutput()
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		if now, _ := w.gateway(); now == serves {
			return fmt.Errorf("the router is still on %s after %s", serves, call)
		}
	}
	return nil
}}

// onCombinedNodes follow each other in one lab. None takes a whole node away, because its VMs would go too.
var onCombinedNodes = []event{
	{name: "member added", do: func(w *world) error { return w.setMembers(vms[:4]...) }},
	{name: "planned move", do: move},
	drain,
	{name: "uplink down", do: func(w *world) error {
		serves, _ := w.gateway()
		return w.setUplink(serves, "down")
	}, far: 2},
	{name: "uplink up", quiet: true, do: func(w *world) error {
		_, other := w.gateway()
		return w.setUplink(other, "up")
	}},
	{name: "role removed", do: func(w *world) error {
		serves, _ := w.gateway()
		w.SetCombined(w.ctx, serves, false)
		return nil
	}, far: 2},
	{name: "role added", do: func(w *world) error {
		for _, worker := range w.Workers {
			w.SetCombined(w.ctx, worker, true)
		}
		return nil
	}},
	{name: "move back", do: move},
}

// setUplink sets a node's interface to the external network up or down.
func (w *world) setUplink(node, state string) error {
	return w.Node(node).NS.IP(w.ctx, "link", "set", lab.IntfExternal, state)
}

// missed says which goal of an event a result misses, if it does.
func (e event) missed(w way, r result) error {
	var errs []error
	for _, goal := range []struct {
		who     string
		far     bool
		percent int
	}{{"where a VM speaks first", false, e.near}, {"where a machine outside speaks first", true, e.far}} {
		all, lost, reason := r.lost(func(k workload.Kind) bool { return w.farSpeaks(k) == goal.far })
		if lost*100 > all*goal.percent {
			errs = append(errs, fmt.Errorf("%d of %d connections %s have ended, the goal is %d %% at most; one of them: %w", lost, all, goal.who, goal.percent, reason))
		}
	}
	return errors.Join(errs...)
}

// calm is how long the rules stay the same until a change is over.
func (e event) calm() time.Duration {
	if e.quiet {
		return 10 * time.Second // in which a server compares all rules with those of the switches
	}
	return time.Second
}
