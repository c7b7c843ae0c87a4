package leader

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"log/slog"
	"maps"
	"math"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"kvnet/cluster/store"
	"kvnet/internal/netid"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/southbound/flow"
)

// DecisionStore writes decisions under a term. *store.Store implements it.
type DecisionStore interface {
	Decide(ctx context.Context, t store.Term, d []store.Decision) (int64, error)
}

// retryAfter is how long the decider waits before it writes again what could not
// be written.
const retryAfter = 200 * time.Millisecond

// DeciderConfig says how a Decider works.
type DeciderConfig struct {
	DB    *state.DB
	Store DecisionStore
	Term  store.Term
	// ZoneBase is the number below the first conntrack zone: zones are given out
	// from ZoneBase+1 up to model.ZoneSNATMax. See FirstZone for a base above that range.
	ZoneBase uint16
	// HoldDownZones stores a model.HoldDown for each conntrack zone and routed prefix that loses its holder. The leader must end them.
	HoldDownZones bool
	// SecurityGroups and Guard are what this server's settings say about the traffic of VMs;
	// empty and nil: nothing.
	SecurityGroups model.SecurityGroupMode
	Guard          *bool
	// NoHelpers turns the conntrack helpers for FTP and TFTP off.
	NoHelpers bool
	// LeaseTimes are those of DHCP.
	LeaseTimes model.LeaseTimes
	// Encryption is that of tunnels.
	Encryption model.EncryptionSettings
	// UnmanagedBridges says that this server reads no host's database. Bindings that an earlier
	// leader stored are then dropped, because nobody would keep them current.
	UnmanagedBridges bool
	// KernelDatapath says that unmanaged bridges forward in the kernel.
	KernelDatapath bool
	// Answers returns what gateways that this server doesn't hear say on the wire, by
	// gateway and router, and a channel that is closed when that changes. Nil: they
	// are not asked.
	Answers func() (map[string]map[string]decide.Answer, <-chan struct{})
	// HostResponds probes the host of a switch that has disconnected, until ctx ends. Nil: no router waits for a restart.
	HostResponds func(ctx context.Context, host netip.Addr) bool
	// OtherPorts adds to the stored connections of a router whose port SNAT has changed what has
	// been heard of them since. A router that moves needs it. Nil: there is nothing to add.
	OtherPorts func(router string, stored []model.OtherPort) []model.OtherPort
	// RouteReserved is decide.PrefixClaims.Reserved, and RoutesReleased receives when it may have become false. Both may be nil.
	RouteReserved  func(*model.Router, netip.Prefix) bool
	RoutesReleased <-chan struct{}
	// Grace is how long a new leader waits for a bridge to connect before it treats the
	// bridge as lost, unless its node is known to serve. Default: 10 s.
	Grace time.Duration
	// PartGrace is the same while another bridge of the node is connected. Default:
	// 30 s. It is not shorter than Grace.
	PartGrace time.Duration
	// CutGrace is how long a router stays on a gateway that has lost one switch while
	// another one of it is connected. Default: 3 s; a switch tries again after 1 s,
	// and then after 2 s more.
	CutGrace time.Duration
	// AnswerGrace is how long a router stays on a gateway that was lost and could not
	// be asked yet. Default: 5 s. It is not shorter than CutGrace.
	AnswerGrace time.Duration
	// LostGrace is how long a router stays on a gateway that was lost, if no other
	// gateway is complete: that may forward, and nobody else would. Default: a day. It is
	// no shorter than AnswerGrace.
	LostGrace time.Duration
	// Slack returns what is added to each of these, because switches take longer to
	// connect to a slow server. It may be nil.
	Slack  func() time.Duration
	Logger *slog.Logger
}

// Decider runs the functions of model/decide whenever what they look at changes,
// and writes their results under the leader's term.
type Decider struct {
	c      DeciderConfig
	zones  *numbers // by router
	groups *numbers // by balancer
	macs   *numbers // by node
	tracks *numbers // by network, conntrack zones too
	// combinedZones are the second numbers of routers. They share the allocator of zones, where routers wait for both.
	combinedZones *numbers

	nodes, routers, balancers, ports, networks map[string]struct{}           // to be decided again
	policy                                     bool                          // so is the policy
	allGateways                                bool                          // so are all routers that would move
	lost                                       map[string]loss               // nodes that became INCOMPLETE
	carriers                                   map[string]map[string]carrier // by gateway and physical network
	began                                      time.Time
	answers                                    map[string]map[string]decide.Answer
	drained                                    map[string]struct{} // gateways
	left                                       time.Time           // when a router left one of them last
	restarts                                   restarts
}

// NewDecider makes a Decider.
func NewDecider(c DeciderConfig) *Decider {
	if c.Grace == 0 {
		c.Grace = 10 * time.Second
	}
	if c.PartGrace == 0 {
		c.PartGrace = 30 * time.Second
	}
	if c.Slack == nil {
		c.Slack = func() time.Duration { return 0 }
	}
	c.Grace += c.Slack()
	c.PartGrace = max(c.PartGrace+c.Slack(), c.Grace)
	if c.CutGrace == 0 {
		c.CutGrace = 3 * time.Second
	}
	if c.AnswerGrace == 0 {
		c.AnswerGrace = 5 * time.Second
	}
	c.AnswerGrace = max(c.AnswerGrace, c.CutGrace)
	if c.LostGrace == 0 {
		c.LostGrace = 24 * time.Hour
	}
	c.LostGrace = max(c.LostGrace, c.AnswerGrace)
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	zones := newNumbers(decide.NewAllocator(uint32(FirstZone(c.ZoneBase)), uint32(model.ZoneSNATMax)))
	combinedZones := newNumbers(zones.Allocator)
	combinedZones.freed = zones.freed
	return &Decider{c: c, lost: map[string]loss{}, carriers: map[string]map[string]carrier{}, zones: zones, combinedZones: combinedZones,
		groups: newNumbers(decide.NewAllocator(flow.GroupIDMin, model.IPv6Group(flow.GroupIDMin)-1)),
		macs:   newNumbers(decide.NewExternalMACs()),
		tracks: newNumbers(decide.NewAllocator(uint32(model.ZoneNetworks), math.MaxUint16)),
		nodes:  map[string]struct{}{}, routers: map[string]struct{}{}, balancers: map[string]struct{}{}, ports: map[string]struct{}{},
		networks: map[string]struct{}{}, drained: map[string]struct{}{},
		restarts: restarts{gateways: map[string]bool{}, ended: make(chan string)}}
}

// Run decides until ctx is done, and then returns nil. If the term is no longer in force
// it returns an error that wraps store.ErrNotLeader.
func (d *Decider) Run(ctx context.Context) error {
	sub, snap := d.c.DB.Subscribe()
	defer sub.Close()
	defer d.restarts.watchers.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	d.began = time.Now()
	grace := time.NewTimer(d.c.Grace)
	defer grace.Stop()
	retry := time.NewTimer(time.Hour)
	defer retry.Stop()
	lost := time.NewTimer(time.Hour)
	defer lost.Stop()
	settled := time.NewTimer(time.Hour)
	defer settled.Stop()
	withdrawals := time.NewTicker(time.Hour)
	defer withdrawals.Stop()
	started := false
	refresh := func() {
		var changes []model.Change
		snap, changes = sub.Take()
		if started {
			for _, c := range changes {
				d.noteRestart(ctx, snap, c)
				d.changed(snap, c)
			}
		}
	}
	answered := d.hear()
	for {
		if snap.Complete() && !started {
			started = true
			snap, _ = sub.Take()
			d.begin(snap)
		}
		if started {
			if wait := d.settleCarriers(); wait > 0 {
				settled.Reset(wait)
			}
			again, err := d.decide(ctx, snap)
			if err != nil {
				return err
			}
			if again || d.macs.due() || d.zones.due() || d.groups.due() || d.tracks.due() {
				retry.Reset(retryAfter)
			}
		}
		if wait, any := d.nextLost(); any {
			lost.Reset(wait)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-lost.C:
			d.forgetLost(snap)
		case gateway := <-d.restarts.ended:
			delete(d.restarts.gateways, gateway)
			refresh()
			d.markRouters(snap, gateway)
		case <-sub.C():
			refresh()
		case <-answered:
			before := d.answers
			answered = d.hear()
			refresh() // the results of a gateway disappear when it reconnects, so the state must be as new
			d.newAnswers(snap, before)
		case <-grace.C:
			d.allGateways = true
			// What has not come yet may be gone now.
			for n := range snap.Nodes() {
				d.nodes[n.Hostname] = struct{}{}
				if n.IsGateway() && !decide.Heard(snap, n) {
					d.markRouters(snap, n.Hostname)
				}
			}
			if left := d.c.PartGrace - time.Since(d.began); left > 0 {
				grace.Reset(left)
			}
		case <-withdrawals.C: // some may have ended
			for st := range snap.NetworkStatuses() {
				if st.Advertisement != nil {
					d.networks[st.ID] = struct{}{}
				}
			}
		case <-d.c.RoutesReleased:
			refresh()
			d.markEach(snap.RoutersWithRouteExternal())
		case <-retry.C:
		case <-settled.C:
		}
	}
}

// begin starts from everything that is stored.
func (d *Decider) begin(snap state.Snapshot) {
	for n := range snap.Nodes() {
		d.nodes[n.Hostname] = struct{}{}
		d.noteDrained(snap, n.Hostname)
		d.noteCarriers(snap, n.Hostname)
	}
	for st := range snap.NodeStatuses() {
		d.macs.Use(decide.ExternalMACNumber(st.ExternalMAC))
		d.nodes[st.Hostname] = struct{}{}
		d.noteLost(st)
	}
	for r := range snap.Routers() {
		d.routers[r.Name] = struct{}{}
	}
	for st := range snap.RouterStatuses() {
		d.zones.Use(uint32(model.ZoneNumber(st.Zone)))
		d.combinedZones.Use(uint32(st.CombinedZone))
		d.tracks.Use(uint32(st.Zone)) // an earlier release may have chosen one in the range of networks
		d.routers[st.Name] = struct{}{}
	}
	for l := range snap.LoadBalancers() {
		d.balancers[l.Name] = struct{}{}
	}
	for st := range snap.LoadBalancerStatuses() {
		d.groups.Use(st.GroupID)
		d.balancers[st.Name] = struct{}{}
	}
	for st := range snap.PortStatuses() {
		d.ports[st.Key()] = struct{}{}
	}
	for n := range snap.Networks() {
		d.networks[n.ID] = struct{}{}
	}
	for st := range snap.NetworkStatuses() {
		d.tracks.Use(uint32(st.Zone))
		d.networks[st.ID] = struct{}{}
	}
	for h := range snap.Objects(model.KindHoldDown) {
		d.followHoldDown(model.Change{New: h})
	}
	d.policy = true
	d.tellStoredPolicy(snap)
	d.warnOfLowZones(snap)
}

// changed marks what a change concerns.
func (d *Decider) changed(snap state.Snapshot, c model.Change) {
	d.policy = d.policy || d.concernsPolicy(snap.Policy(), c)
	d.placesChanged(snap, c)
	switch c.Kind {
	case model.KindNode:
		d.nodes[c.Key] = struct{}{}
		d.noteDrained(snap, c.Key)
		d.noteCarriers(snap, c.Key)
		d.gatewayChanged(snap, c.Key)
		old, now := model.OldNew[*model.Node](c)
		switch was, is := old != nil && old.IsCombined(), now != nil && now.IsCombined(); {
		case was && !is:
			d.zones.retry = true // without combined nodes, more numbers are usable
		case is && !was:
			d.warnOfLowZones(snap)
		}
	case model.KindNodeStatus:
		st := snap.NodeStatus(c.Key)
		follow(d.macs, c, func(s *model.NodeStatus) uint32 { return decide.ExternalMACNumber(s.ExternalMAC) }, st != nil && !st.ExternalMAC.IsZero())
		d.nodes[c.Key] = struct{}{}
		if _, now := model.OldNew[*model.NodeStatus](c); now != nil {
			d.noteLost(now)
		} else {
			delete(d.lost, c.Key)
		}
		d.gatewayChanged(snap, c.Key)
	case model.KindSwitch:
		old, now := model.OldNew[*model.Switch](c)
		if old != nil && now != nil && old.Connected == now.Connected && old.Silent == now.Silent {
			return
		}
		for _, sw := range model.Versions[*model.Switch](c) {
			if n := snap.NodeByBridge(sw.DPID); n != nil {
				d.nodes[n.Hostname] = struct{}{}
				d.stillLost(snap, n.Hostname)
				d.noteCarriers(snap, n.Hostname)
				if len(d.answers[n.Hostname]) > 0 { // the probe results may have come before this change
					d.markRouters(snap, n.Hostname)
				}
				if n.IsGateway() && decide.Heard(snap, n) {
					d.allGateways = true
					if sw.DPID == n.GatewayDPID() {
						d.restartGraces(n.Hostname)
					}
				}
			}
		}
	case model.KindHost:
		d.nodes[c.Key] = struct{}{}
		d.noteCarriers(snap, c.Key)
	case model.KindInterface:
		for _, i := range model.Versions[*model.Interface](c) {
			d.noteCarriers(snap, i.Hostname)
		}
	case model.KindSwitchPort:
		// A gateway's state hangs on its interfaces to physical networks.
		old, now := model.OldNew[*model.SwitchPort](c)
		if old != nil && now != nil && old.Enabled == now.Enabled {
			return
		}
		for _, p := range model.Versions[*model.SwitchPort](c) {
			for n := range snap.NodesByBridge(p.DPID) {
				if n.IsGateway() {
					d.nodes[n.Hostname] = struct{}{}
					d.noteCarriers(snap, n.Hostname)
				}
			}
		}
	case model.KindNextHop:
		d.nextHopChanged(snap, model.Versions[*model.NextHop](c))
	case model.KindRouter:
		d.routers[c.Key] = struct{}{}
		for _, r := range model.Versions[*model.Router](c) {
			for _, id := range r.Internal { // they advertise it
				d.networks[id] = struct{}{}
			}
		}
	case model.KindRouterStatus:
		follow(d.zones, c, func(s *model.RouterStatus) uint32 { return uint32(model.ZoneNumber(s.Zone)) }, snap.RouterStatus(c.Key) != nil)
		follow(d.combinedZones, c, func(s *model.RouterStatus) uint32 { return uint32(s.CombinedZone) }, snap.RouterStatus(c.Key) != nil)
		follow(d.tracks, c, func(s *model.RouterStatus) uint32 { return uint32(s.Zone) }, false)
		d.routers[c.Key] = struct{}{}
		d.routedChanged(snap, c)
	case model.KindNetwork:
		d.networks[c.Key] = struct{}{}
		d.markEach(snap.RoutersByInternal(c.Key))
		d.markEach(snap.RoutersByExternal(c.Key))
		if old, _ := model.OldNew[*model.Network](c); old != nil && old.CIDR6From != "" { // others may wait for its prefix
			for n := range snap.NetworksByCIDR6(old.CIDR6) {
				d.markEach(snap.RoutersByInternal(n.ID))
			}
		}
		for l := range snap.LoadBalancersByNetwork(c.Key) {
			d.markDualStack(snap, l.Name)
		}
	case model.KindHoldDown:
		d.followHoldDown(c)
		if h, ok := c.Old.(*model.HoldDown); ok && netid.Parse(h.Identifier).IsExternal() {
			d.markClaimants(snap, netid.Parse(h.Identifier).Prefix)
		}
	case model.KindNetworkStatus:
		follow(d.tracks, c, func(s *model.NetworkStatus) uint32 { return uint32(s.Zone) }, snap.NetworkStatus(c.Key) != nil)
		d.networks[c.Key] = struct{}{}
	case model.KindPort:
		for _, p := range model.Versions[*model.Port](c) {
			for name := range snap.LoadBalancersByMember(p.NetworkID, p.IP) {
				d.markDualStack(snap, name)
			}
		}
	case model.KindPolicy:
		d.policy = true
	case model.KindLoadBalancer:
		d.balancers[c.Key] = struct{}{}
	case model.KindLoadBalancerStatus:
		follow(d.groups, c, func(s *model.LoadBalancerStatus) uint32 { return s.GroupID }, snap.LoadBalancerStatus(c.Key) != nil)
		d.balancers[c.Key] = struct{}{}
	}
}

// markDualStack marks a load balancer if it has IPv6. The IPv6 addresses of its members follow from their ports and network.
func (d *Decider) markDualStack(snap state.Snapshot, name string) {
	if snap.LoadBalancer(name).VIP6.IsValid() {
		d.balancers[name] = struct{}{}
	}
}

// gatewayChanged marks the routers that a change of a node may move: those that
// it serves, and, if it can serve now, those that it could serve better.
func (d *Decider) gatewayChanged(snap state.Snapshot, hostname string) {
	d.markRouters(snap, hostname)
	if snap.NodeStatus(hostname).Operable() && snap.Node(hostname).IsGateway() {
		d.allGateways = true
	}
}

// routedChanged marks the routers that want a prefix which a status has gained or lost.
func (d *Decider) routedChanged(snap state.Snapshot, c model.Change) {
	if old, now := model.OldNew[*model.RouterStatus](c); old != nil && now != nil && slices.Equal(old.Routed, now.Routed) {
		return
	}
	for _, st := range model.Versions[*model.RouterStatus](c) {
		for _, p := range st.Routed {
			d.markClaimants(snap, p)
		}
	}
}

// markClaimants marks the routers that want to route a part of a prefix.
func (d *Decider) markClaimants(snap state.Snapshot, p netip.Prefix) {
	d.markEach(snap.RoutersNear(p))
	for n := range snap.NetworksNear(p) {
		for r := range snap.RoutersByInternal(n.ID) {
			if r.RouteExternal && p.Overlaps(n.Prefix()) || r.RouteExternal6 && p.Overlaps(n.CIDR6) {
				d.routers[r.Name] = struct{}{}
			}
		}
	}
}

// nextHopChanged marks the routers that use a next hop, if it is or was unreachable for a gateway. A new
// leader also waits to learn that it is reachable.
func (d *Decider) nextHopChanged(snap state.Snapshot, versions []*model.NextHop) {
	for _, h := range versions {
		switch {
		case len(h.Unreachable) == 0 && !d.starting():
		case h.IP.Is6():
			d.markEach(snap.RoutersByExternal(h.NetworkID))
		case h.IP.IsValid():
			d.markEach(snap.RoutersByPeer(h.IP.String()))
		case h.NetworkID != "":
			d.markEach(snap.RoutersByInternal(h.NetworkID))
		default:
			d.allGateways = true
		}
	}
}

func (d *Decider) markEach(routers iter.Seq[*model.Router]) {
	for r := range routers {
		d.routers[r.Name] = struct{}{}
	}
}

// decide computes and writes what is marked. again tells that something is left
// to be tried later.
func (d *Decider) decide(ctx context.Context, snap state.Snapshot) (again bool, err error) {
	d.macs.serve(snap, model.KindNode, d.nodes, d.macs.of)
	d.zones.serve(snap, model.KindRouter, d.routers, func(name string) decide.Numbers { return d.zonesOf(snap, name) })
	d.groups.serve(snap, model.KindLoadBalancer, d.balancers, d.groups.of)
	d.tracks.serve(snap, model.KindNetwork, d.networks, func(id string) decide.Numbers { return d.tracks.rested(id, nil) })
	var ds []store.Decision
	for _, h := range byAge(snap, model.KindNode, d.nodes) {
		ds = d.add(ds, snap, model.KindNodeStatus, h, func() model.Object {
			n := snap.Node(h)
			if n == nil {
				d.macs.release(h)
				return nil
			}
			st := decide.Node(snap, n, d.late(snap, n), d.macs.of(h))
			st.Unbound, st.InterfacesKnown = nil, false
			if !d.c.UnmanagedBridges {
				st.Unbound, st.InterfacesKnown = decide.UnboundInterfaces(snap, n)
			} else {
				st.KernelDatapath = d.c.KernelDatapath
			}
			st.Unconfirmed = !d.c.UnmanagedBridges && decide.Unconfirmed(snap, n)
			st.PluginInterfaces = !d.c.UnmanagedBridges && decide.HasPluginInterfaces(snap, n)
			if n.IsGateway() && st.ExternalMAC.IsZero() {
				d.macs.waiting[h] = struct{}{}
				d.c.Logger.Error("no external MAC is free", "node", h)
			}
			return st
		})
	}
	clear(d.nodes)
	if len(ds) > 0 {
		// Routers are decided on stored node states only, so these come first.
		return d.write(ctx, ds)
	}
	if d.allGateways {
		d.allGateways = false
		gateways := d.gateways(snap)
		for r := range snap.Routers() {
			if gateways.Moves(snap, r) || gateways.Recovered(snap, r, snap.RouterStatus(r.Name)) {
				d.routers[r.Name] = struct{}{}
			}
		}
	}
	if len(d.routers) > 0 || len(d.drained) > 0 {
		gateways := d.gateways(snap)
		if gateways.Leaving, again = d.leaving(snap, gateways); gateways.Leaving != "" {
			d.routers[gateways.Leaving] = struct{}{}
		}
		prefixes := decide.NewPrefixClaims(snap.View)
		prefixes.Reserved = d.c.RouteReserved
		for _, name := range byAge(snap, model.KindRouter, d.routers) {
			ds = d.add(ds, snap, model.KindRouterStatus, name, func() model.Object {
				r := snap.Router(name)
				if r == nil {
					d.zones.release(name)
					d.combinedZones.release(name)
					return nil
				}
				st := decide.Router(snap, r, gateways, d.zonesOf(snap, name))
				st.CombinedZone = cmp.Or(st.CombinedZone, uint16(d.combinedZones.chosen[name]))
				st.Routed = prefixes.Claim(r)
				if st.Zone == 0 {
					d.zones.waiting[name] = struct{}{}
					d.c.Logger.Error("no conntrack zone is free", "router", name)
				}
				if old := snap.RouterStatus(name); old != nil && old.Moves != st.Moves && d.c.OtherPorts != nil {
					st.OtherPorts = d.c.OtherPorts(name, st.OtherPorts)
				}
				return st
			})
		}
		clear(d.routers)
	}
	for name := range d.balancers {
		ds = d.add(ds, snap, model.KindLoadBalancerStatus, name, func() model.Object {
			l := snap.LoadBalancer(name)
			if l == nil {
				d.groups.release(name)
				return nil
			}
			st := decide.LoadBalancer(snap, l, d.groups.of(name))
			if st == nil {
				d.groups.waiting[name] = struct{}{}
				d.c.Logger.Error("no group id is free", "loadbalancer", name)
				return nil
			}
			return st
		})
	}
	clear(d.balancers)
	ds = d.places(ds, snap)
	for id := range d.networks {
		ds = d.add(ds, snap, model.KindNetworkStatus, id, func() model.Object {
			n := snap.Network(id)
			if n == nil {
				d.tracks.release(id)
				return nil
			}
			st := *decide.Network(snap, n, d.tracks.rested(id, nil))
			st.Meta, st.Advertisement = model.Meta{}, decide.Advertisement(snap.View, n, time.Now())
			st.DNS = decide.DNS(snap.View, n)
			if st.Zone == 0 {
				d.tracks.waiting[id] = struct{}{}
				d.c.Logger.Error("no conntrack zone is free", "network", id)
			}
			return &st
		})
	}
	clear(d.networks)
	if len(ds) > 0 {
		// Without the zones of all networks the policy would stop their VMs' traffic.
		return d.write(ctx, ds)
	}
	if d.policy {
		ds = d.add(ds, snap, model.KindPolicy, model.PolicyKey, func() model.Object {
			return d.wantedPolicy(snap)
		})
		d.policy = false
	}
	if len(ds) == 0 {
		return again, nil
	}
	return d.write(ctx, ds)
}

// byAge lists objects in the order in which they came, so that of those that are decided
// together the first gets the first address, or a prefix that several want.
func byAge(snap state.Snapshot, kind model.Kind, keys map[string]struct{}) []string {
	created := make(map[string]int64, len(keys))
	for key := range keys {
		if o := snap.Get(kind, key); o != nil {
			created[key] = o.Revisions().Created
		}
	}
	return slices.SortedFunc(maps.Keys(keys), func(a, b string) int {
		return cmp.Or(cmp.Compare(created[a], created[b]), cmp.Compare(a, b))
	})
}

// add appends the decision about one object if it differs from the stored one.
func (d *Decider) add(ds []store.Decision, snap state.Snapshot, kind model.Kind, key string, f func() model.Object) []store.Decision {
	old, now := snap.Get(kind, key), f()
	switch {
	case old == nil && now == nil:
		return ds
	case old != nil && now != nil && same(old, now):
		return ds
	}
	return append(ds, store.Decision{Old: old, New: now})
}

// same reports whether two decisions are equal but for their revisions.
func same(a, b model.Object) bool {
	body := func(o model.Object) any {
		v := reflect.New(reflect.TypeOf(o).Elem()).Elem()
		v.Set(reflect.ValueOf(o).Elem())
		v.FieldByName("Meta").SetZero()
		return v.Interface()
	}
	return reflect.DeepEqual(body(a), body(b))
}

// write stores decisions and waits until the snapshot has them, so that nothing
// is decided twice. What could not be written is marked again.
func (d *Decider) write(ctx context.Context, ds []store.Decision) (again bool, err error) {
	rev, err := d.c.Store.Decide(ctx, d.c.Term, d.withHoldDowns(ds))
	switch {
	case err == nil:
		d.tell(ds)
		wait, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		if err := d.c.DB.WaitRevision(wait, rev); err != nil && ctx.Err() == nil {
			d.c.Logger.Warn("the state lags behind the store", "revision", rev, "error", err)
		}
		return false, nil
	case ctx.Err() != nil:
		return false, nil
	case errors.Is(err, store.ErrNotLeader):
		return false, err
	case !errors.Is(err, store.ErrConflict):
		d.c.Logger.Error("cannot write object status; retrying", "decisions", len(ds), "error", err)
	}
	for _, x := range ds {
		o := x.New
		if o == nil {
			o = x.Old
		}
		switch o.Kind() {
		case model.KindNodeStatus:
			d.nodes[o.Key()] = struct{}{}
		case model.KindRouterStatus:
			d.routers[o.Key()] = struct{}{}
		case model.KindLoadBalancerStatus:
			d.balancers[o.Key()] = struct{}{}
		case model.KindPortStatus:
			d.ports[o.Key()] = struct{}{}
		case model.KindNetworkStatus:
			d.networks[o.Key()] = struct{}{}
		case model.KindPolicy:
			d.policy = true
		}
	}
	return true, nil
}
