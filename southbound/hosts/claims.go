package hosts

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/southbound/bridges"
)

// datapathIDs knows which bridges want which datapath id. Those of tenant bridges are made
// of names and have 32 bits, so two may be equal, but a switch is known by its id alone.
// The bridge that was wanted first has it.
type datapathIDs struct {
	claims map[model.DPID][]claim // the first one has the id
	byHost map[netip.Addr][]model.DPID
}

type claim struct {
	host         netip.Addr
	node, bridge string
	since        int64 // revision of the store from which on the bridge was wanted
}

func newDatapathIDs() datapathIDs {
	return datapathIDs{map[model.DPID][]claim{}, map[netip.Addr][]model.DPID{}}
}

// claim replaces what the host of a node wants. created says since when there is the
// network of a tenant bridge. It returns the bridges that can be made, and a sentence
// about each other one. changed is called for other hosts that get or lose an id by this.
func (d datapathIDs) claim(a netip.Addr, n *model.Node, all []bridges.Bridge, created map[string]int64, changed func(netip.Addr)) (own []bridges.Bridge, taken []string) {
	var ids []model.DPID
	for _, b := range all {
		if b.DPID != 0 {
			ids = append(ids, b.DPID)
		}
	}
	still := make(map[model.DPID]bool, len(ids))
	for _, id := range ids {
		still[id] = true
	}
	for _, id := range d.byHost[a] {
		if !still[id] {
			d.remove(id, a, changed)
		}
	}
	d.byHost[a] = ids
	for _, b := range all {
		if b.DPID != 0 {
			first := d.add(b.DPID, claim{a, n.Hostname, b.Name, max(n.Created, created[b.Name])}, changed)
			if first.host != a {
				taken = append(taken, fmt.Sprintf("bridge %s cannot be created: its datapath id %s is used by bridge %s of node %s", b.Name, b.DPID, first.bridge, first.node))
				continue
			}
		}
		own = append(own, b)
	}
	return own, taken
}

// release forgets what a host wants.
func (d datapathIDs) release(a netip.Addr, changed func(netip.Addr)) {
	for _, id := range d.byHost[a] {
		d.remove(id, a, changed)
	}
	delete(d.byHost, a)
}

// add notes a claim and returns the one that has the id.
func (d datapathIDs) add(id model.DPID, c claim, changed func(netip.Addr)) claim {
	list := slices.DeleteFunc(d.claims[id], func(x claim) bool { return x.host == c.host })
	before := slices.Clone(list)
	list = append(list, c)
	slices.SortFunc(list, func(a, b claim) int {
		return cmp.Or(cmp.Compare(a.since, b.since), strings.Compare(a.node, b.node))
	})
	d.claims[id] = list
	if len(before) > 0 && list[0].host == c.host {
		changed(before[0].host)
	}
	return list[0]
}

func (d datapathIDs) remove(id model.DPID, a netip.Addr, changed func(netip.Addr)) {
	list := d.claims[id]
	had := len(list) > 0 && list[0].host == a
	list = slices.DeleteFunc(list, func(x claim) bool { return x.host == a })
	if len(list) == 0 {
		delete(d.claims, id)
		return
	}
	d.claims[id] = list
	if had {
		changed(list[0].host)
	}
}
