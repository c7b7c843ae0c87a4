package reach

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/southbound/bridges"
	"kvnet/southbound/flow"
)

// tunnelInterval is the time between the rounds of a trial of the tunnels. It is short, because BFD has
// waited already.
const tunnelInterval = 20 * time.Millisecond

// configureWithin is how long an unresponsive gateway may lack its BFD ports and rules, as during an
// upgrade. After that a new leader assumes that its sessions failed before the term began.
const configureWithin = 30 * time.Second

// tunnels is the state of watchTunnels.
type tunnels struct {
	peers decide.TunnelPeers
	// down are the gateways without a BFD session that is up, also those that run no BFD.
	down []string
	// configured says from when a gateway is taken to return a worker's probes: since one of its BFD sessions
	// was up, or configureWithin after the other end of one was first seen.
	configured map[session]time.Time
}

type session struct{ gateway, worker, tunnelPort string }

// watchTunnels runs trials while a gateway has no BFD session that is up. BFD alone moves no router: its
// sessions also go down when a host is busy, and then take seconds to come up again.
func (p *Prober) watchTunnels(ctx context.Context) {
	sub, db := p.db.Subscribe()
	defer sub.Close()
	var r report
	defer p.publish(&r, result{})
	t := tunnels{peers: decide.TunnelPeersOf(db.View)}
	// take reports whether BFD has lost another gateway.
	take := func() bool {
		var changes []model.Change
		db, changes = sub.Take()
		if slices.ContainsFunc(changes, decide.ChangesTunnelPeers) {
			t.peers = decide.TunnelPeersOf(db.View)
		} else if !slices.ContainsFunc(changes, func(c model.Change) bool { return affectsBFD(db, c) }) {
			return false
		}
		return t.readBFD(db)
	}
	t.readBFD(db)
	for due := true; ; {
		var next <-chan time.Time
		if due && len(t.down) > 0 {
			res := p.run(ctx, t.trial(db))
			if due = take(); ctx.Err() != nil {
				return
			}
			res.unreachable = slices.DeleteFunc(res.unreachable, func(h string) bool { return !slices.Contains(t.down, h) })
			p.publish(&r, res)
			next = time.After(period)
		}
		for due = due && len(t.down) > 0; !due; {
			select {
			case <-ctx.Done():
				return
			case <-next:
				due = true
			case <-sub.C():
				if due = take(); len(t.down) == 0 {
					p.publish(&r, result{})
				}
			}
		}
	}
}

// affectsBFD reports whether a change is of a switch, or of a port of a br-tun. The ports of VMs are on other bridges.
func affectsBFD(db state.Snapshot, c model.Change) bool {
	for _, port := range model.Versions[*model.SwitchPort](c) {
		for n := range db.NodesByBridge(port.DPID) {
			if n.TunnelDPID() == port.DPID {
				return true
			}
		}
	}
	return c.Kind == model.KindSwitch
}

// readBFD updates the state of the sessions, and reports whether another gateway is down.
func (t *tunnels) readBFD(db state.Snapshot) (more bool) {
	var down []string
	configured, now := map[session]time.Time{}, time.Now()
	peers := t.peers.ByNode()
	for _, g := range t.peers.Gateways {
		var up, exists, confirmed bool
		for _, w := range peers[g.Hostname] {
			// The workers' ends also tell of a gateway without a control connection, and the gateway's of a dead worker.
			theirs, own := db.SwitchPort(w.TunnelDPID(), bridges.BFDPort(g.DataIP)), db.SwitchPort(g.TunnelDPID(), bridges.BFDPort(w.DataIP))
			live := theirs != nil && theirs.Live && (own == nil || own.Live)
			up, exists, confirmed = up || live, exists || theirs != nil, confirmed || live && own != nil
		}
		for _, w := range t.peers.Workers {
			if port := tunnelPort(db, w); port != nil && exists {
				s := session{g.Hostname, w.Hostname, port.Name}
				configured[s] = cmp.Or(t.configured[s], now.Add(configureWithin))
				if confirmed {
					configured[s] = now
				}
			}
		}
		if !up {
			down, more = append(down, g.Hostname), more || !slices.Contains(t.down, g.Hostname)
		}
	}
	t.down, t.configured = down, configured
	return more
}

// trial has each worker send a probe to each gateway that is known to send it back.
func (t *tunnels) trial(db state.Snapshot) trial {
	out := trial{subjects: map[string]subject{}, interval: tunnelInterval}
	for g, w := range t.peers.Pairs() {
		port := tunnelPort(db, w)
		if port == nil || !controls(db, w.TunnelDPID()) {
			continue
		}
		from, exists := t.configured[session{g.Hostname, w.Hostname, port.Name}]
		configured := exists && !time.Now().Before(from)
		ready := decide.Heard(db, g) && controls(db, g.TunnelDPID()) && db.SwitchPort(g.TunnelDPID(), port.Name) != nil
		if !ready && (!configured || decide.Heard(db, g)) {
			continue
		}
		out.subjects[g.Hostname] = subject{node: g, loopback: g.TunnelDPID(), uncontrolled: configured || out.subjects[g.Hostname].uncontrolled}
		out.probes = append(out.probes, probe{
			from: w.TunnelDPID(), source: sourceMAC(w), proves: map[model.DPID]string{w.TunnelDPID(): g.Hostname}, sender: w.Hostname,
			actions: []flow.Action{flow.SetTunnelDst(g.DataIP), flow.Output{Port: flow.NumberedPort(port.Number)}},
		})
	}
	return out
}

// tunnelPort returns the port of the type that a node's BFD sessions use, or nil.
func tunnelPort(db state.Snapshot, n *model.Node) *model.SwitchPort {
	for _, t := range bridges.TunnelTypes {
		if port := db.SwitchPort(n.TunnelDPID(), strings.ToLower(string(t))); port != nil {
			return port
		}
	}
	return nil
}
