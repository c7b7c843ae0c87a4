package virtualip

import (
	"cmp"
	"iter"
	"maps"
	"net/netip"
	"slices"
	"time"

	"kvnet/model"
)

// A router's requests in one round. Searches have their own share, so that a scan delays no failover.
const (
	searchRequests = 600
	checkRequests  = 300
	// checksPerHolder keeps the responses below the port's meter, which would drop them and its DHCP requests.
	checksPerHolder = 80
)

// searchInterval is the least time between two searches for an address. It lets each of a ping's packets cause one.
const searchInterval = 500 * time.Millisecond

// What happens after so many rounds without a response. The receiver is asked alone first, and twice, so that an address
// for which two guests respond stays where it is.
const (
	askReceiverAfter = 3
	askAllEvery      = 5
	// An address that no object names may be an expired lease or a temporary one, which nobody will use again.
	abandonedAfter    = 20
	askAbandonedEvery = 100
)

// address is a virtual address in its network.
type address struct {
	network string
	ip      netip.Addr
}

// cache decides when one router asks for which address.
type cache struct {
	neighbours map[address]*neighbour
	searched   map[address]time.Time
	rounds     int
	// The requests that are left. All ports are asked for an address or none, so these can be overdrawn.
	searchesLeft, checksLeft int
}

type neighbour struct {
	holder    model.MAC // the port; zero: none
	silence   int       // in rounds
	lastRound int       // the last one in which requests were left for it
}

func newCache() *cache {
	return &cache{searched: map[address]time.Time{}, searchesLeft: searchRequests}
}

// search returns the requests for an address to which the router could not deliver a packet, or to which a new floating IP leads.
func (c *cache) search(l link, ip netip.Addr, now time.Time) []request {
	a := address{l.ID, ip}
	if !l.Prefix.Contains(ip) || c.searchesLeft <= 0 || now.Sub(c.searched[a]) < searchInterval {
		return nil
	}
	c.searched[a] = now
	requests := l.askReceiver(ip) // its rules may not be installed yet
	if len(requests) == 0 {
		requests = l.askAll(ip)
	}
	c.searchesLeft -= max(len(requests), 1)
	return requests
}

// nextRound returns the requests of a round. heard are the addresses whose holders have responded since the last.
func (c *cache) nextRound(links iter.Seq[link], heard map[address]bool) (out []request) {
	c.rounds++
	c.searchesLeft = min(c.searchesLeft, 0) + searchRequests
	c.checksLeft = min(c.checksLeft, 0) + checkRequests
	clear(c.searched)

	former := c.neighbours
	c.neighbours = map[address]*neighbour{}
	steps := map[*neighbour]func() []request{}
	for l := range links {
		for ip, named := range l.watched() {
			a := address{l.ID, ip}
			n := former[a].updated(l, ip, heard[a])
			c.neighbours[a] = n
			steps[n] = func() []request { return n.step(l, ip, named) }
		}
	}
	checked := map[model.MAC]int{}
	for _, n := range slices.SortedFunc(maps.Keys(steps), func(a, b *neighbour) int { return cmp.Compare(a.lastRound, b.lastRound) }) {
		if c.checksLeft <= 0 {
			break
		}
		if checked[n.holder] == checksPerHolder {
			continue
		}
		requests := steps[n]()
		if len(requests) > 0 && !n.holder.IsZero() {
			checked[n.holder]++
		}
		n.lastRound = c.rounds
		c.checksLeft -= len(requests)
		out = append(out, requests...)
	}
	return out
}

// updated returns the entry for an address at the start of a round. n is nil if the address is new.
func (n *neighbour) updated(l link, ip netip.Addr, heard bool) *neighbour {
	var holder model.MAC
	if p := l.db.HolderOfAddress(l.ID, ip); p != nil {
		holder = p.MAC
	}
	switch {
	case n == nil && l.receiver(ip) == nil:
		return &neighbour{silence: askAllEvery - 1}
	case n == nil:
		return &neighbour{holder: holder, silence: askReceiverAfter - 1}
	case heard || holder != n.holder:
		return &neighbour{holder: holder, lastRound: n.lastRound}
	}
	return n
}

// step counts a round, and returns the requests that are due.
func (n *neighbour) step(l link, ip netip.Addr, named bool) []request {
	n.silence++
	every := askAllEvery
	if !named && n.silence > abandonedAfter {
		every = askAbandonedEvery
	}
	switch {
	case n.silence%every == 0:
		return l.askAll(ip)
	case n.holder.IsZero(), n.silence >= askReceiverAfter && n.silence < askAllEvery:
		return l.askReceiver(ip)
	}
	return nil
}
