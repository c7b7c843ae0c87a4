package connections

import (
	"context"
	"flag"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/server"
	"kvnet/model"
)

var (
	number   = flag.Int("connections", 0, "how many connections to hold on each way; 0: none, and no lab is made")
	crowd    = flag.Int("crowd", 0, "how many connections to one port of one server to hold while the gateway dies; 0: none")
	networks = flag.String("networks", "FLAT,VLAN,VXLAN", "types of internal networks, each of which gets a lab of its own")
	events   = flag.String("events", "", "expression that the names of the events match; empty: all")
	ways     = flag.String("ways", "", "expression that the names of the ways match; empty: all")
	patience = flag.Duration("patience", time.Minute, "how long a connection may take to go on after a change")
)

// run is a world with connections on several ways.
type run struct {
	*world
	network string
	fleets  []*fleet
}

// newRun makes a world with internal networks of a type.
func newRun(t *testing.T, layout lab.FlatConfig, network string, binary func() (string, error)) *run {
	t.Helper()
	if *number == 0 {
		t.Skip("-connections gives no number")
	}
	r := &run{world: newWorld(t, layout, model.NetworkType(network), binary), network: network}
	r.hold(r.ways...)
	t.Cleanup(func() { r.hold() })
	return r
}

// inEach runs a test for each type of internal networks.
func inEach(t *testing.T, layout lab.FlatConfig, binary func() (string, error), test func(*run)) {
	t.Helper()
	for name := range strings.SplitSeq(*networks, ",") {
		t.Run(name, func(t *testing.T) { test(newRun(t, layout, name, binary)) })
	}
}

// earlier is the binary of the version before.
func earlier() (string, error) { return server.EarlierBinary(), nil }

// hold ends the present connections, and has the next event hold some on other ways.
func (r *run) hold(among ...way) {
	for _, f := range r.fleets {
		f.close()
	}
	r.fleets = nil
	for _, w := range among {
		if r.matches(*ways, w.name) {
			r.fleets = append(r.fleets, &fleet{way: w, services: r.services})
		}
	}
}

// Connections live on through changes of the balancer's members, planned moves of the router
// and the death of its gateway.
func TestConnections(t *testing.T) {
	inEach(t, dedicatedGateways, server.Binary, func(r *run) {
		for _, e := range changes {
			r.under(e, *number)
		}
		if *crowd > 0 {
			r.hold(r.ways[0])
			r.under(crowded, *crowd)
		}
	})
}

// Connections live on when their gateway is emptied.
func TestDrain(t *testing.T) {
	inEach(t, dedicatedGateways, server.Binary, func(r *run) { r.under(drain, *number) })
}

// Connections survive when the gateways are also the workers of their VMs.
func TestCombinedNodes(t *testing.T) {
	inEach(t, combinedNodes, server.Binary, func(r *run) {
		for _, e := range onCombinedNodes {
			r.under(e, *number)
		}
	})
}

// Connections live on when the present version takes the place of an earlier one.
func TestUpgrade(t *testing.T) {
	if server.EarlierBinary() == "" {
		t.Skip("no earlier version is given: run make test-connections")
	}
	inEach(t, dedicatedGateways, earlier, func(r *run) { r.under(upgrade, *number) })
}

// under makes what is missing to n connections on each way, lets an event happen, and prints
// how many connections live on, with the longest time that data was under way.
func (r *run) under(e event, n int) {
	r.t.Helper()
	if !r.matches(*events, e.name) {
		return
	}
	var filling sync.WaitGroup
	for _, f := range r.fleets {
		filling.Go(func() { f.fill(r.ctx, n) })
	}
	filling.Wait()
	before := ""
	if !e.quiet {
		before = r.rules()
	}
	for _, f := range r.fleets {
		f.begin()
	}
	began := time.Now()
	if err := e.do(r.world); err != nil {
		r.t.Fatalf("%s: %v", e.name, err)
	}
	r.settled(before, e.calm())
	// On a combined node, a router's move rewrites the megaflows of local VMs.
	for _, node := range r.GatewayNodes() {
		if slices.Contains(r.Workers, node) {
			if err := r.Node(node).PurgeIfMegaflowsGoStale(r.ctx); err != nil {
				r.t.Fatal(err)
			}
		}
	}
	ctx, cancel := context.WithTimeout(r.ctx, ovs.Patience(*patience))
	defer cancel()
	var verifying sync.WaitGroup
	for _, f := range r.fleets {
		verifying.Go(func() { f.verify(ctx) })
	}
	verifying.Wait()
	r.t.Logf("%s: %s, %.0f s", r.network, e.name, time.Since(began).Seconds())
	for _, f := range r.fleets {
		result := f.result()
		r.t.Logf("    %-20s %s", f.name, result)
		if err := e.missed(f.way, result); err != nil {
			r.t.Errorf("%s: %s: %s: %v", r.network, e.name, f.name, err)
		}
	}
}

// matches holds a name against the expression of a flag.
func (r *run) matches(expression, name string) bool {
	r.t.Helper()
	ok, err := regexp.MatchString(expression, name)
	if err != nil {
		r.t.Fatal(err)
	}
	return ok
}
