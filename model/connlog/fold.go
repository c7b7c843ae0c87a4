package connlog

import (
	"net/netip"
	"slices"
)

// limitAudited makes room by folding audited connections into one without a port, so that the list still covers them.
// It drops one only if none can be folded, as in a scan of IP protocols.
func limitAudited(list []Connection) []Connection {
	for count(list, Audit) > maxAudited {
		if i := mostCrowded(list, foldClass); i >= 0 {
			c := list[i]
			c.Port = 0
			list = insert(slices.Delete(list, i, i+1), c)
		} else {
			i = mostCrowded(list, dropClass)
			list = slices.Delete(list, i, i+1)
		}
	}
	return list
}

// class is what the entries that compete for room have in common.
type class struct {
	direction               Direction
	protocol, group, policy string
	ipv4                    bool
}

// foldClass is equal for connections that fold into the same entry.
func foldClass(c Connection) (_ class, eligible bool) {
	return class{direction: c.Direction, protocol: c.Protocol, group: c.Group, policy: c.Policy, ipv4: c.Peer.Is4()}, c.Port != 0
}

func dropClass(c Connection) (_ class, eligible bool) { return class{direction: c.Direction}, true }

// mostCrowded returns the index of the oldest eligible audited entry among those with the most others in their class, or
// -1 if each is alone. Others with the same peer count twice. So a scan displaces its own entries, from one address or many.
func mostCrowded(list []Connection, classify func(Connection) (_ class, eligible bool)) int {
	type classAndPeer struct {
		class class
		peer  netip.Addr
	}
	byClass := map[class]int{}
	byPeer := map[classAndPeer]int{}
	for _, c := range list {
		if k, _ := classify(c); c.Verdict == Audit {
			byClass[k]++
			byPeer[classAndPeer{k, c.Peer}]++
		}
	}
	found := -1
	most := 0
	for i, c := range list {
		k, eligible := classify(c)
		if c.Verdict != Audit || !eligible || byClass[k] == 1 {
			continue
		}
		if n := byClass[k] + byPeer[classAndPeer{k, c.Peer}]; n >= most {
			found = i
			most = n
		}
	}
	return found
}

// wasFolded reports whether a full list has c only within an entry without a port. Agents repeat their entries, and one
// that a server has folded would otherwise displace another each time.
func wasFolded(list []Connection, c Connection) bool {
	if c.Verdict != Audit || count(list, Audit) < maxAudited || slices.ContainsFunc(list, c.sameService) {
		return false
	}
	c.Port = 0
	i := slices.IndexFunc(list, c.sameService)
	if i < 0 || c.Time.After(list[i].Time) {
		return false
	}
	merged := list[i]
	merged.addPeers(c)
	return merged == list[i]
}
