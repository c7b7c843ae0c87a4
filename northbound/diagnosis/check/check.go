package check

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"kvnet/handlers"
	"kvnet/internal/quote"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis"
	"kvnet/southbound/bridges"
	"kvnet/southbound/openflow"
	"kvnet/southbound/reconcile"
	"kvnet/southbound/tap"
	"kvnet/southbound/trace"
	"kvnet/southbound/vswitch"
)

// Sources are what the leader's checks look at.
type Sources struct {
	DB     state.Snapshot
	Engine *reconcile.Engine
	// Inventory reads the database of a host; nil: hosts are not asked.
	Inventory func(context.Context, *model.Node) (vswitch.Inventory, error)
	// Session returns nil for a switch that is not connected.
	Session func(model.DPID) *openflow.Session
	// Taps sends test packets; nil: none are sent.
	Taps *tap.Runner
	// TunnelPorts are named in what a finding asks of firewalls.
	TunnelPorts bridges.UDPPorts
	// Strays are the switches that the leader refuses.
	Strays []openflow.Stray
	// BGPPeerings are the leader's sessions.
	BGPPeerings []model.BGPPeering
	// AwaitsVM reports whether the VM of a port is known to be stopped or starting. It may be nil.
	AwaitsVM func(*model.Port) bool
	// StoppedVM is that of readiness.Site.
	StoppedVM func(*model.Port) *model.Problem
	// Ignores reports whether a Kubernetes object silences a check. It may be nil.
	Ignores func(origin model.Origin, check string) bool
	// FieldName returns the path at which a Kubernetes object has a field of what is stored for it. It may be nil.
	FieldName func(stored model.Object, path string) string
	// RecentInventory is Inventory for the check of one node. It may be nil.
	RecentInventory func(*model.Node) (vswitch.Inventory, bool)
}

const (
	// askTimeout bounds how long a host or a switch may take to answer.
	askTimeout = 5 * time.Second
	// atOnce is how many of them are asked at a time.
	atOnce = 32
)

// Network checks objects, hosts, switches and the paths between them. It reports each cause once.
func Network(ctx context.Context, s Sources) []api.Finding {
	c := &checker{Sources: s, bridges: handlers.Bridges(s.DB.View), classifiers: map[model.DPID]*trace.Bridge{}}
	var g errgroup.Group
	g.SetLimit(atOnce)
	do := func(f func()) { g.Go(func() error { f(); return nil }) }
	do(func() { c.probe(ctx) })
	for n := range s.DB.Nodes() {
		if !c.unsupported(n.Hostname) {
			do(func() { c.host(ctx, n) })
		}
	}
	for d := range c.bridges {
		do(func() { c.foreignRules(ctx, d) })
	}
	for n := range s.DB.Networks() {
		if n.Plain {
			do(func() { c.plainNetwork(ctx, n) })
		}
	}
	c.infrastructure()
	waits := c.waits(reconcile.Filter{})
	c.objects(waits)
	c.policy()
	c.bindings()
	_ = g.Wait() // what fails is a finding
	c.explain(c.results)
	return c.rootCauses()
}

// Infrastructure returns the findings of Network that are for the site's operators: those about nodes, gateways and
// switches, and none about the mistakes of tenants. It asks no host or switch.
func Infrastructure(s Sources) []api.Finding {
	c := &checker{Sources: s, bridges: handlers.Bridges(s.DB.View)}
	c.infrastructure()
	for n := range s.DB.Nodes() {
		c.warnings(n)
	}
	c.allWaiting(c.waits(reconcile.Filter{Keeps: func(p *model.Problem) bool { return p.Code == model.CodeNoGateway }}))
	return c.rootCauses()
}

func (c *checker) infrastructure() {
	c.nodes()
	c.reportsOfHosts()
	c.gatewayCount()
	c.gateways()
	c.switches()
	c.strays()
}

// reportsOfHosts checks what the wanted nodes and their agents have reported, also against the wanted networks.
func (c *checker) reportsOfHosts() {
	c.filteredVLANs()
	c.narrowUplinks()
	c.encryption()
	if c.only != nil && c.only.Kind() != model.KindNode {
		return
	}
	for n := range c.wantedNodes() {
		if !c.unsupported(n.Hostname) {
			c.agentReport(n, time.Now())
			c.connectionLog(n)
		}
	}
	c.contestedPorts()
	c.connectionCopies()
	c.learningBridges()
	if c.Engine != nil {
		c.holdDowns(c.Engine.HoldDowns())
	}
}

type checker struct {
	Sources
	findings
	bridges map[model.DPID]handlers.Bridge
	// only is the object whose findings are wanted; nil: all.
	only model.Object
	// results are those of the checked objects that are not ready, or are degraded.
	results []objectResult
	// classifiers have the first table of switches. Only the goroutine that sends test packets uses them.
	classifiers map[model.DPID]*trace.Bridge

	locatePorts sync.Once
	portsByNode map[string][]*model.Port
}

func (c *checker) controls(d model.DPID) bool { return diagnosis.Uncontrolled(c.DB.Switch(d)) == "" }

// on returns the remedy that is a command on a host.
func on(host, format string, args ...any) string {
	return "on " + host + ": " + shellf(format, args...)
}

// shellf formats a command. Strings in args are names, and are quoted for the shell.
func shellf(format string, args ...any) string {
	args = slices.Clone(args)
	for i, arg := range args {
		if name, ok := arg.(string); ok {
			args[i] = quote.Shell(name)
		}
	}
	return fmt.Sprintf(format, args...)
}
