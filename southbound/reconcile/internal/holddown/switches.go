package holddown

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"kvnet/model"
	"kvnet/model/netid"
	"kvnet/model/state"
	"kvnet/southbound/reconcile/internal/switchsync"
)

// poll is one pass over the hold-downs. It asks each switch at most once.
type poll struct {
	*Keeper
	plan       *Plan
	now        state.Snapshot
	programmed func() []model.DPID
	contents   map[model.DPID]*switchsync.Contents
	withdrawn  map[model.DPID]map[netid.ID]uint64
	// busy asks for another poll soon.
	busy bool
}

func (k *Keeper) newPoll(plan *Plan) *poll {
	p := &poll{
		Keeper: k, plan: plan, now: k.db.Snapshot(), programmed: sync.OnceValue(k.switches.Programmed),
		contents: map[model.DPID]*switchsync.Contents{}, withdrawn: map[model.DPID]map[netid.ID]uint64{},
	}
	maps.DeleteFunc(k.footprints, func(d model.DPID, _ footprint) bool { return p.now.NodeByBridge(d) == nil || p.reachable(d) })
	return p
}

func (p *poll) contentsOf(d model.DPID) *switchsync.Contents {
	if _, ok := p.contents[d]; !ok {
		p.contents[d] = p.switches.Contents(d)
	}
	return p.contents[d]
}

// reachable is also true for a switch that is about to make this server its master.
func (p *poll) reachable(d model.DPID) bool {
	sw := p.now.Switch(d)
	return sw != nil && sw.Connected && !sw.Foreign
}

// coreBridges returns the bridges with tenants' rules that a node always has.
func coreBridges(n *model.Node) []model.DPID {
	bridges := []model.DPID{n.IntegrationDPID(), n.TunnelDPID()}
	if n.IsCombined() {
		bridges = append(bridges, n.GatewayDPID())
	}
	return bridges
}

// mayHave reports whether a switch, or a tenant bridge behind it, may have a rule that w waits for.
func (p *poll) mayHave(d model.DPID, w *wait) bool {
	n := p.now.NodeByBridge(d)
	if w.ids[0].IsExternal() && n != nil && !p.wasGateway(n) {
		return false
	}
	c := p.contentsOf(d)
	switch {
	case p.reachable(d) || c != nil && c.Connected:
		return p.isBehind(d, w) || slices.ContainsFunc(p.tenantBridges(n, d, w), func(b model.DPID) bool { return p.isBehind(b, w) })
	case n == nil || !slices.Contains(coreBridges(n), d):
		return false // deleting a node says that it is off, and br-tun stands for the tenant bridges
	case c == nil: // br-tun may have missed the deletion of its last network
		return n.HasRole() && d == n.TunnelDPID() && (w.isSurvey() || w.ids[0].Kind == netid.KindSegment) && p.unreadMayHave(n, w)
	case !c.Known:
		return p.unreadMayHave(n, w)
	case w.isSurvey():
		return p.hasUnexplainedRules(d)
	case w.networkZone: // it may be on a tenant bridge, which is forgotten with its network
		return n.RunsVMs() && w.life <= p.switches.LostAt(d)
	}
	has := p.footprintOf(d)
	return slices.ContainsFunc(w.ids, func(id netid.ID) bool { return has[id] })
}

func (p *poll) wasGateway(n *model.Node) bool {
	status := p.now.NodeStatus(n.Hostname)
	return n.IsGateway() || status != nil && !status.ExternalMAC.IsZero()
}

// isBehind is mayHave for a switch that should be connected.
func (p *poll) isBehind(d model.DPID, w *wait) bool {
	if c := p.contentsOf(d); c == nil || !c.Connected || !c.Known || c.Version < w.version {
		return true
	}
	if w.isSurvey() {
		return p.hasUnexplainedRules(d)
	}
	return slices.ContainsFunc(w.ids, func(id netid.ID) bool {
		lastWanted, ok := p.withdrawnFrom(d)[id]
		return ok && lastWanted < w.version
	})
}

// tenantBridges returns those behind a br-tun that concern w. The segment's next holder would get such a bridge with
// the rules that it has, and a new leader knows it only by its patch port until it connects.
func (p *poll) tenantBridges(n *model.Node, d model.DPID, w *wait) (bridges []model.DPID) {
	if n == nil || d != n.TunnelDPID() {
		return nil
	}
	if id := w.ids[0]; id.Kind == netid.KindSegment && p.now.SwitchPort(d, model.TunnelPatchPort(id.Number)) != nil {
		return []model.DPID{model.TenantDPID(n.Hostname, id.Number)}
	}
	if !w.isSurvey() {
		return nil
	}
	for port := range p.now.SwitchPorts(d) {
		segment, err := strconv.ParseUint(port.Name[strings.LastIndexByte(port.Name, '-')+1:], 16, 32)
		if err == nil && port.Name == model.TunnelPatchPort(uint32(segment)) {
			bridges = append(bridges, model.TenantDPID(n.Hostname, uint32(segment)))
		}
	}
	return bridges
}

// withdrawnFrom returns the identifiers in the unwanted rules of a switch, with the earliest version that last wanted such a rule.
func (p *poll) withdrawnFrom(d model.DPID) map[netid.ID]uint64 {
	if versions, ok := p.withdrawn[d]; ok {
		return versions
	}
	versions := map[netid.ID]uint64{}
	var ids idList
	for r, lastWanted := range p.contentsOf(d).Withdrawn {
		for _, id := range ids.read(r) {
			if earlier, ok := versions[id]; !ok || lastWanted < earlier {
				versions[id] = lastWanted
			}
		}
	}
	p.withdrawn[d] = versions
	return versions
}

// hasUnexplainedRules reports whether a switch has unwanted rules of an earlier leader that may name a network or router.
func (p *poll) hasUnexplainedRules(d model.DPID) bool {
	for id, lastWanted := range p.withdrawnFrom(d) {
		if lastWanted == 0 && (id.IsNetwork() || id.Kind == netid.KindMAC && p.now.Port(id.MAC) == nil) {
			return true
		}
	}
	return false
}

// footprint is the identifiers on a disconnected switch. They cannot change before its next session.
type footprint struct {
	session uint64
	ids     idSet
}

func (p *poll) footprintOf(d model.DPID) idSet {
	if c := p.contentsOf(d); p.footprints[d].session != c.Session {
		p.footprints[d] = footprint{c.Session, usedBy(c.Installed)}
	}
	return p.footprints[d].ids
}
