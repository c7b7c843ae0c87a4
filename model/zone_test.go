package model

import "testing"

func TestRoutersWithDifferentNumbersShareNoZone(t *testing.T) {
	owner := map[uint16]uint16{}
	for n := uint16(1); n <= ZoneSNATMax; n++ {
		for _, zone := range []uint16{n, n + ZoneBalancers, n + ZoneHairpin} {
			if owner[zone] != 0 || zone >= ZoneNetworks {
				t.Fatalf("zone %d is one of router %d, and of router %d or a network", zone, n, owner[zone])
			}
			if ZoneNumber(zone) != n {
				t.Fatalf("zone %d has the number %d, want %d", zone, ZoneNumber(zone), n)
			}
			owner[zone] = n
		}
	}
}

func TestACombinedNodeGivesEachRouterTheNumberOfNoOther(t *testing.T) {
	n, owner := &Node{Type: NodeWorker, EnableGateway: true}, map[uint16]uint16{}
	for stored := uint16(1); stored <= ZoneSNATMax; stored++ {
		zone := n.GatewayZone(stored)
		if zone == 0 || zone > ZoneSNATMax || owner[zone] != 0 {
			t.Fatalf("router %d gets zone %d, which is outside the range or that of router %d", stored, zone, owner[zone])
		}
		if distance := max(zone, stored) - min(zone, stored); distance < ZoneSNATMax/2 {
			t.Fatalf("router %d gets zone %d, only %d away", stored, zone, distance)
		}
		if ClashingZones(stored)[0] != zone || ClashingZones(zone)[1] != stored {
			t.Fatalf("%d and %d clash with %d and %d, want each other", stored, zone, ClashingZones(stored), ClashingZones(zone))
		}
		owner[zone] = stored
	}
}
