package conntrack

import (
	"context"
	"errors"
	"maps"
	"math"
	"net/netip"
	"slices"
	"sync"
	"time"

	"kvnet/agent/host/filter"
	"kvnet/agent/host/ovs"
)

const (
	// pollInterval is how often the size of the table is read, which costs nothing.
	pollInterval = 50 * time.Millisecond
	// The zones are counted at least this often, but no more than a fiftieth of the time. While one is
	// blocked, it is a fifth.
	countInterval = time.Second
	// blocked is the limit of a full zone. Linux counts only the connections that began under a limit, and 0 is none.
	blocked = 1
)

// Guard holds zones to a share of the kernel's table. A limit there makes each new connection walk
// all others of its zone, and does not count closed ones. So a zone has none while it is below its
// share. Near it, its closed connections are deleted; at it, new ones are refused. It does the same
// for the routers of the node egress, on both datapaths, and for namespaces in a nearly full table.
type Guard struct {
	Switch Switch

	mu      sync.Mutex
	want    guarded
	changed bool
	counts  map[uint16]count
	err     error

	namespaces        Namespaces
	blockedNamespaces []string

	egress    Egress
	stale     staleEntries
	exhausted []filter.Exhausted
	egressErr error
}

// guarded is what a Guard watches.
type guarded struct {
	datapath string
	zones    []uint16
	share    uint32
}

// Watch replaces the zones and their share. It leaves the limits of former zones to the caller.
func (g *Guard) Watch(datapath string, zones []uint16, share uint32) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.changed = g.changed || share != g.want.share || !slices.Equal(zones, g.want.zones)
	g.want = guarded{datapath, slices.Clone(zones), share}
}

// WatchNamespaces replaces the namespaces, from the next count on.
func (g *Guard) WatchNamespaces(namespaces Namespaces) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.namespaces = namespaces
}

// BlockedNamespaces returns those that the last count has blocked.
func (g *Guard) BlockedNamespaces() []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(g.blockedNamespaces), func(name string) bool {
		_, watched := g.namespaces[name] // without zones, nothing is counted any more
		return !watched
	})
}

// WatchEgress replaces the description of the node egress.
func (g *Guard) WatchEgress(e Egress) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if e.Routers == nil {
		e.Routers = g.egress.Routers
	}
	for _, r := range g.egress.Routers {
		if slices.Contains(e.Routers, r) {
			continue
		}
		if g.stale.departed == nil {
			g.stale.departed = map[netip.Addr]bool{}
		}
		g.stale.departed[r.Address] = true
		g.changed = true
	}
	g.changed = g.changed || e.Address != g.egress.Address
	g.egress = e
}

// EgressInstalled says that the table of the node egress is new, and may have been missing before.
func (g *Guard) EgressInstalled() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.stale.untranslated = true
	g.changed = true
}

// Exhausted returns the routers that the node egress blocks, and what has failed at the last count.
func (g *Guard) Exhausted() ([]filter.Exhausted, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.egress.Address.IsValid() {
		return nil, nil
	}
	return g.exhausted, g.egressErr
}

// Zones returns the usage of zones at the last count, and what has failed then.
func (g *Guard) Zones(zones []uint16) (map[uint16]Usage, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	usage := map[uint16]Usage{}
	for _, zone := range zones {
		usage[zone] = Usage{g.counts[zone].all, g.want.share}
	}
	return usage, g.err
}

// Counted reports whether the zones have been counted yet.
func (g *Guard) Counted() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.counts != nil
}

// Run guards the zones until ctx ends. Nobody could unblock a zone afterwards, so each then gets its share as a limit.
func (g *Guard) Run(ctx context.Context) error {
	var (
		want     guarded
		due      time.Time
		low      uint32 // the table's smallest size since the last count
		headroom uint32 // by how much it may grow before the next
	)
	poll := time.NewTicker(pollInterval)
	defer poll.Stop()
	for {
		select {
		case <-ctx.Done():
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), ovs.CallTimeout)
			defer cancel()
			limited, err := g.Switch.Zones(ctx, want.datapath, want.zones)
			return errors.Join(err, g.Switch.SetLimits(ctx, want.datapath, slices.Sorted(maps.Keys(limited)), want.share))
		case <-poll.C:
		}
		g.mu.Lock()
		changed := g.changed
		egress := g.egress
		namespaces := g.namespaces
		want, g.changed = g.want, false
		g.mu.Unlock()
		if len(want.zones) == 0 && !egress.Address.IsValid() {
			continue
		}
		size, _ := readSysctl(sysctlCount) // Switch.Table reports the error
		if low = min(low, size); !changed && size-low < headroom && time.Now().Before(due) {
			continue
		}

		began := time.Now()
		var full bool
		headroom, full = g.count(ctx, want, egress, namespaces)
		pause := 50 * time.Since(began)
		if full {
			pause /= 10
		}
		due = time.Now().Add(max(countInterval, pause))
		low = size
		headroom = max(headroom, size/50, 1) // a count reads at most 50 entries for each new one
	}
}

// count reads the table and acts on it. It returns by how much the table may grow before somebody is near a share,
// and whether somebody is blocked.
func (g *Guard) count(ctx context.Context, want guarded, egress Egress, namespaces Namespaces) (headroom uint32, full bool) {
	staleErr := g.deleteStale(egress)
	found, countErr := takeCensus(egress, namespaces)
	counts := found.zones
	g.mu.Lock()
	g.blockedNamespaces = found.blocked.Names
	g.mu.Unlock()
	full = len(found.blocked.Names) > 0
	headroom = math.MaxUint32
	if len(namespaces) > 0 && found.table.Limit > 0 {
		headroom = found.table.headroom()
	}
	if egress.Address.IsValid() { // first, because it does not wait for the switch
		before, failed := g.Exhausted()
		exhausted, err := found.egress.enforce(len(before) > 0 || failed != nil)
		headroom = min(headroom, found.egress.headroom())
		full = full || len(exhausted) > 0
		g.mu.Lock()
		g.exhausted = exhausted
		g.egressErr = errors.Join(staleErr, countErr, err)
		g.mu.Unlock()
	}
	if len(want.zones) == 0 {
		return headroom, full
	}
	err := countErr
	if err == nil {
		err = g.enforce(ctx, want, counts, found.blocked)
	} else {
		counts = nil
	}
	var largest uint32
	for _, zone := range want.zones {
		largest = max(largest, counts[zone].all)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.counts = counts
	g.err = err
	return min(headroom, max(near(want.share)-min(largest, near(want.share)), want.share/8)), full || largest >= want.share
}

func (g *Guard) deleteStale(egress Egress) error {
	if !egress.Address.IsValid() {
		return nil
	}
	g.mu.Lock()
	stale := g.stale
	g.stale = staleEntries{}
	g.mu.Unlock()
	return stale.delete(egress.Address)
}

// near is the size from which a zone loses its closed connections.
func near(share uint32) uint32 { return share - share/4 }

// enforce acts on the counts of the zones, and updates them.
func (g *Guard) enforce(ctx context.Context, want guarded, counts map[uint16]count, namespaces Blocked) error {
	full := func(zone uint16) bool { return counts[zone].all >= want.share || namespaces.Zones[zone] }
	var block []uint16
	crowded := map[uint16]bool{}
	for _, zone := range want.zones {
		if full(zone) {
			block = append(block, zone)
		}
		if c := counts[zone]; (c.all >= near(want.share) || full(zone)) && c.closed > 0 {
			crowded[zone] = true
		}
	}
	// A switch that does not respond must not keep closed connections from being deleted.
	blockErr := g.Switch.SetLimits(ctx, want.datapath, block, blocked)
	if len(crowded) > 0 {
		if err := deleteClosed(crowded); err != nil {
			return errors.Join(blockErr, err)
		}
		for zone := range crowded {
			counts[zone] = count{all: counts[zone].all - counts[zone].closed}
		}
	}
	// This also finds the limits of an earlier agent.
	limited, err := g.Switch.Zones(ctx, want.datapath, want.zones)
	unblock := slices.DeleteFunc(slices.Sorted(maps.Keys(limited)), full)
	return errors.Join(blockErr, err, g.Switch.DeleteLimits(ctx, want.datapath, unblock))
}
