package model

// Conntrack zones keep connections with equal addresses apart. A switch has 65,535 of
// them, in four ranges. A router's SNAT has a zone of the first one. Added to it, the
// beginnings of the next two give the zones of the router's balancers, and of connections
// that return to the network that they come from (hairpin). The last range is for
// networks.
const (
	ZoneSNATMax   uint16 = 16383
	ZoneBalancers uint16 = 16384
	ZoneHairpin   uint16 = 32768
	ZoneNetworks  uint16 = 49152
)

// ZoneNumber is the place of a zone in its range; 0: none. Two routers with different
// numbers share no zone. Zones above ZoneSNATMax that were given out before there were
// ranges stay, so their numbers must not be given to others.
func ZoneNumber(zone uint16) uint16 { return zone % ZoneBalancers }

// ZonesOfBalancers are the zones that go with the zone of a router's SNAT: that in which its
// balancers track connections, and that of connections that return to the network that they come
// from. The three of a router differ, also where its own is above ZoneSNATMax.
func ZonesOfBalancers(snat uint16) (balancers, hairpin uint16) {
	n := ZoneNumber(snat)
	var free []uint16
	for _, z := range []uint16{n + ZoneBalancers, n + ZoneHairpin, n} {
		if z != snat {
			free = append(free, z)
		}
	}
	return free[0], free[1]
}

// RouterZones are all zones of a router, by that of its SNAT.
func RouterZones(snat uint16) []uint16 {
	balancers, hairpin := ZonesOfBalancers(snat)
	return []uint16{snat, balancers, hairpin}
}

// GatewayZone returns the SNAT zone of a router on the gateway n, given the stored one; 0: it has none there.
// The stored zones belong to the worker role of a combined node, so its gateway role uses those of the number
// half a range further on. Numbers are given out in order, so up to 8,191 routers leave that one free.
// A router with a CombinedZone uses that instead: see RouterStatus.ZoneOn.
func (n *Node) GatewayZone(stored uint16) uint16 {
	if !n.IsCombined() {
		return stored
	}
	return rotateZone(stored, ZoneSNATMax/2)
}

// ZoneOn returns the SNAT zone of the router on a gateway; 0: it has none there.
func (s *RouterStatus) ZoneOn(gateway *Node) uint16 {
	if s.CombinedZone != 0 && gateway.IsCombined() {
		return s.CombinedZone
	}
	return gateway.GatewayZone(s.Zone)
}

// ClashingZones returns the two numbers that share zones with a router's on a combined node.
func ClashingZones(stored uint16) [2]uint16 {
	return [2]uint16{rotateZone(stored, ZoneSNATMax/2), rotateZone(stored, ZoneSNATMax-ZoneSNATMax/2)}
}

func rotateZone(zone, by uint16) uint16 {
	if ZoneNumber(zone) == 0 {
		return 0
	}
	return (ZoneNumber(zone)-1+by)%ZoneSNATMax + 1
}

// NetworkStatus is what is decided about a network.
type NetworkStatus struct {
	Meta
	ID   string `json:"id"`
	Life int64  `json:"life"` // Created of the network that this is about
	// Zone is where the connections of the network's VMs are tracked; 0: none was free.
	Zone uint16 `json:"zone"`
	// Advertisement is nil if the network neither advertises nor withdraws anything.
	Advertisement *Advertisement `json:"advertisement,omitempty"`
	// DNS is nil if the network has no DNSDomain.
	DNS *DNSStatus `json:"dns,omitempty"`
}

// Kind implements Object.
func (*NetworkStatus) Kind() Kind { return KindNetworkStatus }

// Key implements Object.
func (s *NetworkStatus) Key() string { return s.ID }
