// Package plain computes the rules of plain networks, for which br-int and br-tun are each a learning switch.
//
// A learned rule only loads a location: a number for a port or br-tun on br-int, and for another worker on br-tun.
// The rules that deliver to a location all match the segment, so a stale entry cannot reach another network.
// A draft named network matches the segment, on the switches that get its rules.
package plain

import (
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strings"

	"kvnet/handlers"
	"kvnet/handlers/internal/rule"
	"kvnet/handlers/internal/shared"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
)

const name = "plain"

// New makes the handler. It has an owner for each plain network, and for each of its ports.
func New() desired.Handler {
	return desired.Handler{Name: name, Each: []desired.Each{rule.For(network), rule.For(port)}}
}

// These priorities are above those of other networks, whose matches would otherwise split the megaflows.
const (
	priorityNetwork = 2000 + iota
	priorityClass
	prioritySender
)

// network computes all rules that are not about a single port.
func network(db state.View, n *model.Network, out *rule.Output) {
	if !n.Plain {
		return
	}
	t := handlers.TunnelOf(db, n.ID)
	if t.Problem != nil {
		return
	}
	members, quarantined := membersOf(db, n.ID)
	segment := handlers.TunnelSegment(t.Segment).Exactly()

	set := out.Owner(db, name, "network", n.ID)
	integrationBridge(shared.NetworkBridges.On(set, n.ID).Registers(segment))
	local := byBridge(members)
	for _, dpid := range slices.Sorted(maps.Keys(local)) {
		bridge := set.On(dpid).Registers(segment)
		floodLists(bridge, local[dpid])
		// br-int meters what it floods, so it must not forget when ports change elsewhere: br-tun finds their MACs.
		// A quarantine is the exception, because that port may have taken the MACs of local machines.
		learning(bridge, cookieOf(t, local[dpid], quarantined))
	}

	set = out.Owner(db, name, "network", n.ID, "tunnels")
	tunnels := shared.NetworkTunnels.On(set, n.ID).Registers(segment)
	otherWorkers(set, tunnels, t, members)
	learning(tunnels, cookieOf(t, members))
	tunnelBridge(tunnels)
}

// member is a port that has an interface.
type member struct {
	mac model.MAC
	// attachments are sorted by worker, so that the handover of a migration does not reorder them.
	attachments []handlers.Attachment
}

// isMigrating reports whether the port has several interfaces. A hypervisor announces none of the MACs inside
// its VM, so each interface then gets what is sent to any of them.
func (m member) isMigrating() bool { return len(m.attachments) > 1 }

// membersOf returns the ports that send and receive, and those that a quarantine stops.
func membersOf(db state.View, network string) (members, quarantined []member) {
	for p := range db.PortsByNetwork(network) {
		attachments, _ := handlers.AllAttachments(db, p)
		if len(attachments) == 0 {
			continue
		}
		slices.SortFunc(attachments, func(a, b handlers.Attachment) int { return strings.Compare(a.Worker, b.Worker) })
		if db.QuarantinedBy(p) == "" {
			members = append(members, member{p.MAC, attachments})
		} else {
			quarantined = append(quarantined, member{p.MAC, attachments})
		}
	}
	return members, quarantined
}

// byBridge returns the members with an interface on each br-int.
func byBridge(members []member) map[model.DPID][]member {
	local := map[model.DPID][]member{}
	for _, m := range members {
		for _, a := range m.attachments {
			local[a.DPID] = append(local[a.DPID], m)
		}
	}
	return local
}

// cookieOf returns the cookie of a bridge's learned rules. It changes when an interface enters or leaves one of the
// lists, and the bridge then forgets the network's MACs. Forgetting at a handover would not do, because the counters of
// cached flows teach the old location again.
func cookieOf(t handlers.Tunnel, lists ...[]member) uint64 {
	h := fnv.New32a()
	for i, members := range lists {
		for _, m := range members {
			for _, a := range m.attachments {
				fmt.Fprintln(h, i, m.mac, a.Worker, a.Interface)
			}
		}
	}
	const hashBits = 24
	return uint64(t.Segment)<<hashBits | uint64(h.Sum32()%(1<<hashBits))
}
