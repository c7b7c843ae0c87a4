package conntrack

import (
	"net/netip"
	"slices"

	"kvnet/agentapi"
)

// The percentages of a table from which namespaces are blocked. The largest goes first, so that it costs the others nothing.
const (
	blockLargestFrom = 80
	blockAnyFrom     = 90
)

// Namespaces are those with entries in a table, by name.
type Namespaces map[string]agentapi.Namespace

// Blocked are the namespaces that get no further entries, with all their zones and routers.
type Blocked struct {
	Names   []string
	Zones   map[uint16]bool
	routers []netip.Addr
}

// Block returns the namespaces that have more entries than a nearly full table has left. So each leaves room for the next.
func (all Namespaces) Block(table Usage, entriesOf func(agentapi.Namespace) uint32) (b Blocked) {
	if table.Limit == 0 || table.Entries < table.percent(blockLargestFrom) {
		return b
	}
	threshold := max(table.free(), table.percent(1), 1) // a table that has overflowed must not block everybody
	if table.Entries < table.percent(blockAnyFrom) {
		for _, n := range all {
			threshold = max(threshold, entriesOf(n))
		}
	}
	b.Zones = map[uint16]bool{}
	for name, n := range all {
		if entriesOf(n) < threshold {
			continue
		}
		b.Names = append(b.Names, name)
		b.routers = append(b.routers, n.EgressRouters...)
		for _, zone := range n.Zones {
			b.Zones[zone] = true
		}
	}
	slices.Sort(b.Names)
	return b
}

func (u Usage) percent(p uint32) uint32 { return (&Limit{Value: p, Percent: true}).Of(u.Limit) }

func (u Usage) free() uint32 { return u.Limit - min(u.Entries, u.Limit) }

// headroom is by how many entries a table may grow before a namespace can be far beyond its limit.
func (u Usage) headroom() uint32 {
	nearlyFull := u.percent(blockLargestFrom)
	return max(nearlyFull-min(u.Entries, nearlyFull), u.free()/8)
}

// census is one count of the kernel's table.
type census struct {
	table   Usage
	zones   map[uint16]count
	egress  *egressUsage
	blocked Blocked
}

func takeCensus(egress Egress, namespaces Namespaces) (c census, err error) {
	c.egress = newEgressUsage(egress)
	if c.zones, err = countZones(c.egress.add); err != nil {
		return c, err
	}
	c.table.Limit, _ = readSysctl(sysctlMax) // Switch.Table reports the error
	for _, zone := range c.zones {
		c.table.Entries += zone.all
	}
	c.blocked = namespaces.Block(c.table, func(n agentapi.Namespace) (entries uint32) {
		for _, zone := range n.Zones {
			entries += c.zones[zone].all
		}
		for _, router := range n.EgressRouters {
			if router.Is4() {
				entries += c.egress.routers[router.As4()].all
			}
		}
		return entries
	})
	c.egress.block(c.blocked.routers)
	return c, nil
}
