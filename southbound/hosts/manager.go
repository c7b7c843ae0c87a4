package hosts

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"time"

	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/southbound/bridges"
	"kvnet/southbound/ovsdb"
	"kvnet/southbound/vswitch"
)

// Controllers knows where the servers of the cluster take the connections of switches.
type Controllers interface {
	// Controllers returns the addresses of all servers for the bridges of a host, as
	// tcp:192.0.2.1:6653. An error says why there are none, and leaves the bridges as they are.
	Controllers(host netip.Addr) ([]string, error)
	// ControllersChanged returns a channel that is closed when they may have changed.
	ControllersChanged() <-chan struct{}
}

// Config says how a Manager works.
type Config struct {
	DB *state.DB
	// Cluster is the id of the cluster, Generation that of the leader.
	Cluster    string
	Generation uint64
	// Port is where the hosts' databases listen, over TLS if TLS is not nil.
	Port        uint16
	TLS         func() *tls.Config
	Controllers Controllers
	// Dial returns the ovsdb.Config.Dial for a node. It may be nil.
	Dial func(node string) func(context.Context, ovsdb.Remote, ovsdb.Config) (*ovsdb.Session, error)
	// MACOf is vswitch.Config.MACOf, by the namespace of the pod and the ID of the interface. It may be nil.
	MACOf func(namespace, id string) (mac model.MAC, known bool)
	// RefusalOf is vswitch.Config.RefusalOf, with the node of the interface. It may be nil.
	RefusalOf func(node, namespace, id string) (reason string, known bool)
	// IPOf is vswitch.Config.IPOf. It may be nil.
	IPOf func(*model.Interface) (response string, known bool)
	// Progress is vswitch.Config.Progress.
	Progress *pause.Broadcast
	// HeadStart is how long only the hosts with a change are read.
	HeadStart time.Duration
	// Adopted is vswitch.Config.Adopted for the host of a node. It may be nil.
	Adopted func(node string, generation uint64) bool
	// DatapathType is the type of new bridges: "" for any that a host has.
	DatapathType string
	TunnelPorts  bridges.UDPPorts
	// RefreshAfter is how long after a bridge has connected Open vSwitch reads its
	// configuration again (3 s): see vswitch.Keeper.Refresh.
	RefreshAfter time.Duration
	Logger       *slog.Logger
}

// Manager keeps the bridges of all nodes.
type Manager struct {
	c       Config
	reports *reports

	// Run alone uses what follows.
	hosts    map[netip.Addr]*host
	nodes    map[string]*model.Node             // as they were looked at last
	at       map[netip.Addr]map[string]struct{} // their names by managementIp
	ids      datapathIDs
	tunnels  tunnels
	bfd      bfdPeers
	byType   map[model.NetworkType]int // how many networks there are
	pending  map[netip.Addr]struct{}   // hosts to be looked at
	outdated map[string]struct{}       // nodes that other things are known of than the state has
	refresh  refreshes
	order    order

	byDatabase map[string][]*host // those that have responded
	orphans    map[*host]struct{} // those that are no node's any more
}

// New makes a Manager. It works while Run runs.
func New(c Config) *Manager {
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	if c.RefreshAfter == 0 {
		c.RefreshAfter = 3 * time.Second
	}
	return &Manager{
		c: c, reports: newReports(), hosts: map[netip.Addr]*host{}, nodes: map[string]*model.Node{},
		at: map[netip.Addr]map[string]struct{}{}, ids: newDatapathIDs(), pending: map[netip.Addr]struct{}{},
		outdated: map[string]struct{}{}, byType: map[model.NetworkType]int{},
		refresh: newRefreshes(c.RefreshAfter), byDatabase: map[string][]*host{}, orphans: map[*host]struct{}{},
	}
}

// Run keeps the bridges until ctx ends.
func (m *Manager) Run(ctx context.Context) error {
	sub, snap := m.c.DB.Subscribe()
	defer sub.Close()
	defer m.end()
	begun := false
	moved := m.c.Controllers.ControllersChanged()
	for {
		if snap.Complete() {
			if !begun {
				begun = true
				for n := range snap.Nodes() {
					m.nodeChanged(snap, n.Hostname)
				}
				for n := range snap.Networks() {
					m.byType[n.Type]++
				}
				m.order = newOrder(snap, m.c.HeadStart)
			}
			m.work(ctx, snap)
			m.order.review(snap)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-sub.C():
			var changes []model.Change
			snap, changes = sub.Take()
			if begun {
				for _, c := range changes {
					m.changed(snap, c)
				}
			}
		case <-m.reports.news:
			m.heard()
		case <-moved:
			moved = m.c.Controllers.ControllersChanged()
			m.all()
		case <-m.refresh.alarm:
			m.refreshDue()
		}
	}
}

// end waits for the Keepers to end. What they have seen is not known any more.
func (m *Manager) end() {
	var forgotten []state.Observation
	for _, h := range m.hosts {
		h.stop()
	}
	for _, h := range m.hosts {
		<-h.done
	}
	for name := range m.nodes {
		forgotten = append(forgotten, state.Observation{Hostname: name})
	}
	m.c.DB.HostsObserved(forgotten)
}

func (m *Manager) changedHost(a netip.Addr) { m.pending[a] = struct{}{} }

// all has all hosts looked at.
func (m *Manager) all() {
	for a := range m.at {
		m.pending[a] = struct{}{}
	}
}

// changed notes what a change concerns.
func (m *Manager) changed(snap state.Snapshot, c model.Change) {
	m.bfd.current = m.bfd.current && !decide.ChangesTunnelPeers(c)
	m.order.changed(snap, c)
	switch c.Kind {
	case model.KindNode:
		m.nodeChanged(snap, c.Key)
	case model.KindPolicy:
		m.all()
	case model.KindNetwork:
		m.countTypes(model.OldNew[*model.Network](c))
		for _, n := range model.Versions[*model.Network](c) {
			if n.Type.IsTunnel() {
				m.tunnelChanged(n)
			}
		}
	case model.KindSwitch:
		old, now := model.OldNew[*model.Switch](c)
		if now == nil || !now.Connected || old != nil && old.Connected && old.Since.Equal(now.Since) {
			return
		}
		for n := range snap.NodesByBridge(now.DPID) {
			if m.hosts[n.ManagementIP] != nil {
				m.refresh.schedule(n.ManagementIP)
			}
		}
	}
}

// countTypes has all hosts looked at when a type of tunnel gets its first network or loses its last.
func (m *Manager) countTypes(old, now *model.Network) {
	if now != nil {
		if m.byType[now.Type]++; m.byType[now.Type] == 1 && now.Type.IsTunnel() {
			m.all()
		}
	}
	if old != nil {
		if m.byType[old.Type]--; m.byType[old.Type] == 0 && old.Type.IsTunnel() {
			m.all()
		}
	}
}

// tunnelChanged notes which hosts depend on a version of a tunnel network.
func (m *Manager) tunnelChanged(n *model.Network) {
	bridge := tenantBridge(n)
	if n.HasDedicatedBridge() || m.tunnels.dedicated[bridge] {
		m.all()
		return
	}
	for a, h := range m.hosts {
		// A node without a data address reports a problem while any tunnel network exists.
		if node := m.nodes[h.node]; h.inUse[bridge] || node != nil && !node.DataIP.IsValid() {
			m.changedHost(a)
		}
	}
}

// nodeChanged notes which hosts the change of a node concerns.
func (m *Manager) nodeChanged(snap state.Snapshot, hostname string) {
	old, now := m.nodes[hostname], snap.Node(hostname)
	if old != nil {
		m.pending[old.ManagementIP] = struct{}{}
		delete(m.at[old.ManagementIP], hostname)
		delete(m.nodes, hostname)
	}
	if now != nil {
		m.pending[now.ManagementIP] = struct{}{}
		if m.at[now.ManagementIP] == nil {
			m.at[now.ManagementIP] = map[string]struct{}{}
		}
		m.at[now.ManagementIP][hostname] = struct{}{}
		m.nodes[hostname] = now
	}
	if old != nil && len(m.at[old.ManagementIP]) == 0 {
		delete(m.at, old.ManagementIP)
	}
	m.outdated[hostname] = struct{}{}
}

// owner is the node whose host an address is: of several the one that was there first.
func (m *Manager) owner(a netip.Addr) *model.Node {
	var first *model.Node
	for name := range m.at[a] {
		if n := m.nodes[name]; first == nil || n.Created < first.Created || n.Created == first.Created && name < first.Hostname {
			first = n
		}
	}
	return first
}

// work looks at the hosts that something has changed for, and brings what is known of
// them into the state.
func (m *Manager) work(ctx context.Context, snap state.Snapshot) {
	for _, name := range m.bfd.update(snap) {
		if n := m.nodes[name]; n != nil {
			m.changedHost(n.ManagementIP)
		}
	}
	for len(m.pending) > 0 {
		for a := range m.pending {
			delete(m.pending, a)
			m.look(ctx, snap, a)
			for name := range m.at[a] {
				m.outdated[name] = struct{}{}
			}
		}
	}
	if len(m.outdated) == 0 {
		return
	}
	var all []state.Observation
	for name := range m.outdated {
		if o, known := m.observation(name); known {
			all = append(all, o)
		}
	}
	clear(m.outdated)
	if len(all) > 0 {
		m.c.DB.HostsObserved(all)
	}
}

// look says what a host must have now.
func (m *Manager) look(ctx context.Context, snap state.Snapshot, a netip.Addr) {
	n, h := m.owner(a), m.hosts[a]
	switch {
	case !a.IsValid():
		return
	case n == nil:
		if h != nil {
			m.orphans[h] = struct{}{}
			m.ids.release(a, m.changedHost)
			m.part(h)
		}
		return
	case h == nil:
		h = m.newHost(a)
		h.turn = m.order.turnOf(n.Hostname)
		m.hosts[a] = h
		fallthrough
	case h.request != n.InitRequest || h.node != n.Hostname || h.leaving:
		h.node, h.request, h.leaving = n.Hostname, n.InitRequest, false
		if m.c.Adopted != nil {
			h.config.Adopted = func(generation uint64) bool { return m.c.Adopted(n.Hostname, generation) }
		}
		if m.c.RefusalOf != nil {
			h.config.RefusalOf = func(i vswitch.Interface) (string, bool) { return m.c.RefusalOf(n.Hostname, podNamespace(i), i.ID) }
		}
		if m.c.Dial != nil {
			h.config.OVSDB.Dial = m.c.Dial(n.Hostname)
		}
		h.start(ctx)
	}
	delete(m.orphans, h)
	h.problems, h.unmanaged, h.misconfiguration = nil, "", model.Misconfiguration{}
	if h.report.Database == "" {
		return // nothing is wanted of a host before it is known which one it is
	}
	if first := m.first(h); first != h {
		h.unmanaged = fmt.Sprintf("the host at %s is node %s already, at %s", a, first.node, first.address)
		if h.revision != 0 {
			h.start(ctx) // what it wanted was of the other node's bridges
		}
		return
	}
	if !bridges.Managed(n) {
		h.unmanaged = "the node is of type " + string(n.Type) + ": its bridges stay as they are"
		return
	}
	controllers, err := m.c.Controllers.Controllers(a)
	if err != nil {
		h.misconfiguration, _ = errors.AsType[model.Misconfiguration](err)
		h.unmanaged = err.Error()
		return
	}
	if m.awaitsTunnelPorts(snap.Policy()) {
		return
	}
	m.tunnels.update(snap)
	want, problems, err := bridges.OfNode(n, m.tunnels.forHost(h.inUse), bridges.Settings{
		Controllers: controllers, DatapathType: m.c.DatapathType, TunnelPorts: m.c.TunnelPorts.OrStored(snap.Policy()), BFDPeers: m.bfd.of[n.Hostname],
	})
	if err != nil {
		h.unmanaged = err.Error()
		return
	}
	for _, p := range problems {
		h.problems = append(h.problems, string(p))
	}
	withholdPlaintextTunnels(want, snap.Policy().TunnelEncryption(), h.report)
	want, taken := m.ids.claim(a, n, want, m.tunnels.created, m.changedHost)
	h.problems = append(h.problems, taken...)
	h.want(want)
}

// awaitsTunnelPorts reports whether hosts need tunnels whose UDP ports the leader is about to choose.
func (m *Manager) awaitsTunnelPorts(p *model.Policy) bool {
	return p != nil && p.TunnelPortsPending && m.byType[model.NetworkVXLAN]+m.byType[model.NetworkGENEVE] > 0
}

// first returns the host whose node was there first, of all that are one machine with h.
func (m *Manager) first(h *host) *host {
	first, node := h, m.owner(h.address)
	for _, o := range m.byDatabase[h.report.Database] {
		if !o.sameMachine(h) {
			continue
		}
		n := m.owner(o.address)
		if n == nil {
			continue
		}
		if node == nil || n.Created < node.Created || n.Created == node.Created && n.Hostname < node.Hostname {
			first, node = o, n
		}
	}
	return first
}

// part takes away what kvnet has made on a host that is no node's any more. If its node has
// another address now, the host may be the same one, and the address may be wrong: nothing
// happens until another host answers there.
func (m *Manager) part(h *host) {
	if first := m.first(h); first != h {
		m.forget(h)
		m.changedHost(first.address) // its node has waited for the host
		return
	}
	if n := m.nodes[h.node]; n != nil {
		if h.report.Database == "" {
			m.forget(h) // nobody has answered there
			return
		}
		if next := m.hosts[n.ManagementIP]; next == nil || next.report.Database == "" {
			return
		}
	}
	if !h.leaving {
		h.leftAt = time.Now()
	}
	h.leave()
	m.abandon()
}

// maxUnreachable bounds the hosts of deleted nodes that are dialled in order to clean them up.
const maxUnreachable = 32

// abandon forgets the oldest of those hosts beyond the bound.
func (m *Manager) abandon() {
	var unreachable []*host
	for h := range m.orphans {
		if h.leaving && !h.report.Connected && len(m.at[h.address]) == 0 {
			unreachable = append(unreachable, h)
		}
	}
	slices.SortFunc(unreachable, func(a, b *host) int { return b.leftAt.Compare(a.leftAt) })
	for _, h := range unreachable[min(len(unreachable), maxUnreachable):] {
		m.c.Logger.Warn("the host of a deleted node is unreachable, and keeps kvnet's bridges", "host", h.address, "node", h.node)
		m.forget(h)
	}
}

// forget leaves a host as it is.
func (m *Manager) forget(h *host) {
	h.stop()
	m.reports.forget(h)
	delete(m.hosts, h.address)
	delete(m.orphans, h)
	m.unindex(h)
}

func (m *Manager) unindex(h *host) {
	id := h.report.Database
	m.byDatabase[id] = slices.DeleteFunc(m.byDatabase[id], func(o *host) bool { return o == h })
	if len(m.byDatabase[id]) == 0 {
		delete(m.byDatabase, id)
	}
}

// identify notes which machine a host has turned out to be. That concerns the hosts that are or were
// the same machine, and the former hosts of nodes.
func (m *Manager) identify(h *host, database string) {
	m.unindex(h)
	m.changedHost(h.address)
	for _, o := range slices.Concat(m.byDatabase[h.report.Database], m.byDatabase[database]) {
		m.changedHost(o.address)
	}
	for o := range m.orphans {
		m.changedHost(o.address)
	}
	if database != "" {
		m.byDatabase[database] = append(m.byDatabase[database], h)
	}
}

// heard takes in what the Keepers have said.
func (m *Manager) heard() {
	for h, r := range m.reports.take() {
		if r.Database != h.report.Database || r.Node != h.report.Node {
			m.identify(h, r.Database)
		}
		m.order.release(h.node)
		if changesEncryption(h.report, r) {
			m.changedHost(h.address)
		}
		h.report, h.heard = r, true
		if inUse := tenantBridgesInUse(r.Interfaces); !maps.Equal(inUse, h.inUse) {
			h.inUse = inUse
			m.changedHost(h.address)
		}
		if h.leaving && h.left() {
			m.c.Logger.Info("removed kvnet's bridges and ports from a host", "host", h.address)
			m.forget(h)
			continue
		}
		m.outdated[h.node] = struct{}{}
	}
}

// refreshDue has those hosts read their configuration again for which it is time.
func (m *Manager) refreshDue() {
	for _, a := range m.refresh.takeDue() {
		if h := m.hosts[a]; h != nil {
			h.keeper.Refresh()
		}
	}
}
