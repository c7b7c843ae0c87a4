package server

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"kvnet/agentapi/pki"
	"kvnet/internal/pause"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
	"kvnet/southbound/reconcile"
)

const (
	// gateTimeout is longer than a bridge waits between two connections.
	gateTimeout  = 10 * time.Second
	gateInterval = 20 * time.Millisecond
)

// hostGate passes sessions on to the engine of one term. Port bindings and the protection of a shared uplink come from a
// host's OVSDB, which a rebuilt or restored store may not have read. A host that has such rules keeps all its rules until then.
// Other hosts do not wait, because kvnet may never reach their OVSDB.
type hostGate struct {
	s       *server
	engine  *reconcile.Engine
	waiting sync.WaitGroup
	// unread has the hosts that had not been read when the term began.
	unread map[string]bool

	mu sync.Mutex
	// held ends the wait of each session. It is nil after close.
	held map[*openflow.Session]context.CancelFunc
}

func newHostGate(s *server, engine *reconcile.Engine) *hostGate {
	g := &hostGate{s: s, engine: engine, unread: map[string]bool{}, held: map[*openflow.Session]context.CancelFunc{}}
	db := s.db.Snapshot()
	for n := range db.Nodes() {
		g.unread[n.Hostname] = !wasRead(db, n)
	}
	return g
}

func (g *hostGate) close() {
	g.mu.Lock()
	for _, cancel := range g.held {
		cancel()
	}
	g.held = nil
	g.mu.Unlock()
	g.waiting.Wait()
}

func (g *hostGate) masterUp(x *openflow.Session) {
	db := g.s.db.Snapshot()
	n := nodeOfSwitch(db, x.DPID(), originOf(x))
	// A node that was unread, or has yet to come up, may have been read so recently that the engine does not know.
	if !g.s.readsHost(n) || wasRead(db, n) && !g.unread[n.Hostname] && db.NodeState(n.Hostname) != model.NodeInit {
		g.engine.MasterUp(x)
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.held == nil || g.held[x] != nil {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	g.held[x] = cancel
	g.waiting.Go(func() {
		defer cancel()
		g.wait(ctx, n, x)
		g.mu.Lock()
		defer g.mu.Unlock()
		if ctx.Err() == nil {
			delete(g.held, x)
			g.engine.MasterUp(x)
		}
	})
}

func (g *hostGate) sessionDown(x *openflow.Session, err error) {
	g.mu.Lock()
	if cancel := g.held[x]; cancel != nil {
		cancel()
		delete(g.held, x)
	}
	g.mu.Unlock()
	g.engine.SessionDown(x, err)
}

// wait returns when a switch of a node may be programmed, or ctx ends.
func (g *hostGate) wait(ctx context.Context, n *model.Node, x *openflow.Session) {
	known := func(db state.Snapshot) bool { return !g.s.readsHost(db.Node(n.Hostname)) || wasRead(db, n) }
	// A host's bridges must change together, and br-int has most of the rules in question. It may never connect.
	brief, cancel := context.WithTimeout(ctx, gateTimeout)
	defer cancel()
	_ = g.s.db.Wait(brief, func(db state.Snapshot) bool { return known(db) || g.s.of.Session(n.IntegrationDPID()) != nil })

	for ctx.Err() == nil && !known(g.s.db.Snapshot()) {
		switch protected, err := g.isProtected(ctx, n, x); {
		case err != nil:
			g.s.log.Debug("cannot read the rules of a host; retrying", "node", n.Hostname, "error", err)
			pause.For(ctx, time.Second)
		case protected:
			g.s.log.Warn("the switch keeps its rules until its host's OVSDB has been read", "switch", x.DPID(), "node", n.Hostname)
			_ = g.s.db.Wait(ctx, known) // it fails only with ctx
		default:
			return
		}
	}
	if st := g.s.db.Snapshot().NodeStatus(n.Hostname); st != nil {
		// Thousands of switches may wait for the first plan, and their polls would starve the planner.
		for progress := g.s.progress.Next(); !g.engine.HasPlanned(st.Modified) && pause.For(ctx, gateInterval); progress = g.s.progress.Next() {
			select {
			case <-progress:
			case <-ctx.Done():
			}
		}
	}
}

// isProtected reports whether a switch, or another of its node, has or would get rules that need the host's OVSDB.
// A node may have hundreds of per-network bridges, so those do not read each other.
func (g *hostGate) isProtected(ctx context.Context, n *model.Node, x *openflow.Session) (bool, error) {
	// After a reboot the switch has no rules, and another tenant's VM may have the interface that a backup names.
	if hasBindings(g.s.db.Snapshot(), n) {
		return true, nil
	}
	ctx, cancel := context.WithTimeout(ctx, gateTimeout)
	defer cancel()
	perNetwork := !slices.Contains(state.NodeBridges(n), x.DPID())
	for _, other := range g.s.of.Sessions() {
		if other != x && other.DPID() != n.IntegrationDPID() && (perNetwork || !originOf(other).is(n)) {
			continue
		}
		for _, table := range []uint8{flow.TableClassify, flow.TableServices} {
			rules, err := other.Flows(ctx, openflow.FlowQuery{Table: table, Cookie: flow.CookieMark, Mask: flow.CookieMask})
			if err != nil {
				return false, err
			}
			if slices.ContainsFunc(rules, needsOVSDB) {
				return true, nil
			}
		}
	}
	return false, nil
}

// needsOVSDB recognises the rule that binds an interface to a port, and one of those that protect a shared uplink.
func needsOVSDB(e openflow.FlowEntry) bool {
	const ethType8021AD = 0x88a8
	if e.Table == flow.TableClassify {
		return e.Rule.Match.InPort != flow.Port{} && e.Rule.Goto == flow.TablePortSecurity
	}
	return e.Rule.Match.EthType == ethType8021AD
}

// readsHost reports whether the rules of a node's VMs follow its OVSDB. The node may be nil.
func (s *server) readsHost(n *model.Node) bool { return s.c.ManageBridges && n != nil && n.RunsVMs() }

func wasRead(db state.Snapshot, n *model.Node) bool {
	st := db.NodeStatus(n.Hostname)
	return st != nil && st.InterfacesKnown && !st.Unconfirmed
}

func hasBindings(db state.Snapshot, n *model.Node) bool {
	isOnNode := func(x model.Plug) bool { return x.DeviceID == n.IntegrationBridge && x.Interface != "" }
	for key := range db.PortStatusesByDevice(n.IntegrationDPID()) {
		if st, ok := db.Get(model.KindPortStatus, key).(*model.PortStatus); ok && slices.ContainsFunc(st.Plugs(), isOnNode) {
			return true
		}
	}
	return false
}

// findings names the hosts that keep their rules.
func (g *hostGate) findings() (out []api.Finding) {
	db := g.s.db.Snapshot()
	g.mu.Lock()
	held := maps.Clone(g.held)
	g.mu.Unlock()
	for n := range db.Nodes() {
		if !g.s.readsHost(n) || wasRead(db, n) || !g.unread[n.Hostname] && db.Survey() == nil {
			continue
		}
		if held[g.s.of.Session(n.IntegrationDPID())] != nil || hasBindings(db, n) {
			out = append(out, api.Finding{
				Severity: api.SeverityProblem, Check: "cluster", Subject: "node " + n.Hostname,
				Found:   "its OVSDB has not been read since the store was restored or rebuilt",
				Affects: "all changes to the node's VMs and routers", Action: "it leaves the node's rules as they are",
				Cure: "let the servers reach its OVSDB; if the node is gone for good, delete it in Kubernetes, or run kvnet delete node " + n.Hostname,
			})
		}
	}
	return out
}

// unreadHosts warns of the hosts that an adoption cannot complete.
func (s *server) unreadHosts() (warnings []string) {
	db := s.db.Snapshot()
	for n := range db.Nodes() {
		if s.readsHost(n) && !wasRead(db, n) {
			warnings = append(warnings, fmt.Sprintf("the OVSDB of node %s has not been read; if it has bound ports or a shared uplink, it keeps its rules until then", n.Hostname))
		}
	}
	return warnings
}

// switchOrigin is the host from which a switch has connected.
type switchOrigin struct {
	address netip.Addr
	// node is that of the agent's certificate, or empty. A host with both address families may connect from an address
	// that its node does not have.
	node string
}

func originOf(x *openflow.Session) switchOrigin {
	address, _ := netip.ParseAddrPort(x.RemoteAddr()) // a Unix socket has none
	origin := switchOrigin{address: address.Addr().Unmap()}
	if cert := x.Certificate(); cert != nil {
		origin.node = pki.IdentityOf(cert).Node
	}
	return origin
}

func (o switchOrigin) is(n *model.Node) bool {
	return o.node == n.Hostname || connectsFrom(o.address, n)
}

// nodeOfSwitch finds the node of a per-network bridge by its origin, because the store may not know that bridge yet.
func nodeOfSwitch(db state.Snapshot, d model.DPID, origin switchOrigin) *model.Node {
	if n := db.NodeByBridge(d); n != nil {
		return n
	}
	for n := range db.Nodes() {
		if origin.is(n) {
			return n
		}
	}
	return nil
}

func connectsFrom(ip netip.Addr, n *model.Node) bool {
	return ip.IsValid() && (n.ManagementIP.Unmap() == ip || n.DataIP.Unmap() == ip)
}
