package migration

import (
	"net/netip"
	"testing"

	"kvnet/agentapi"
)

// memberMove is that of a member that may use any address of its network. The VMs with 2 and 3 are settled, and 9 is the VIP.
func memberMove() agentapi.Move {
	m := testMove
	m.Balancing = &agentapi.Balancing{
		NATZone: 5, ArrivalZone: 6, Members: m.Addresses, VIPs: []netip.Addr{netip.MustParseAddr("10.0.0.9"), netip.MustParseAddr("fd00::9")},
	}
	m.Addresses = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/24"), netip.MustParsePrefix("fd00::/64")}
	m.Settled = []netip.Prefix{netip.MustParsePrefix("10.0.0.2/31"), netip.MustParsePrefix("fd00::2/127")}
	return m
}

func inbound(from, to string) record { return with(established(from, to), unmarked) }

func applyMemberMove(t *testing.T, current, previous snapshot) {
	t.Helper()
	_, err := applySnapshot(memberMove(), current, previous, 0)
	must(t, err)
}

func TestAMemberBringsTheConnectionsOfSettledClients(t *testing.T) {
	tcpOfClient := established("10.0.0.2:1", "10.0.0.9:80")
	udpOfClient := with(established("[fd00::2]:1", "[fd00::9]:53"), udp)
	tcpOfMember := inbound("10.0.0.2:1", "10.0.0.1:8080")
	udpOfMember := with(inbound("[fd00::2]:1", "[fd00::1]:53"), udp)
	w := emptyZone(t)
	// The member has sent a datagram before the copy has arrived.
	for _, r := range []record{tcpOfClient, udpOfClient, with(udpOfMember, reversed, unreplied)} {
		must(t, w.Create(r))
	}
	both := snapshotOf(t, tcpOfMember, udpOfMember)
	applyMemberMove(t, both, snapshot{})
	expectZone(t, testMove.Zone, tcpOfClient, udpOfClient, tcpOfMember, udpOfMember)
	applyMemberMove(t, snapshotOf(t, udpOfMember), both)
	expectZone(t, testMove.Zone, tcpOfClient, udpOfClient, udpOfMember)
}

func TestASnapshotOpensNothingTowardsASettledVM(t *testing.T) {
	balanced := established("10.0.0.2:1", "10.0.0.9:80")
	direct := established("10.0.0.2:2", "10.0.0.1:80")
	genuine := inbound("10.0.0.2:1", "10.0.0.1:80")
	translated := func(r *record) {
		r.Translated = true
		r.VIP = balanced.Destination
	}
	for name, r := range map[string]record{
		"between settled VMs":          inbound("10.0.0.2:1", "10.0.0.3:22"),
		"to a settled VM":              with(genuine, reversed),
		"to an allowed address":        inbound("10.0.0.2:1", "10.0.0.4:80"),
		"to the VIP":                   inbound("10.0.0.2:22", "10.0.0.9:80"),
		"from a port without a client": inbound("10.0.0.2:22", "10.0.0.1:80"),
		"from another VM":              inbound("10.0.0.3:1", "10.0.0.1:80"),
		"a direct connection":          with(direct, unmarked, inState(4)),
		"in another protocol":          with(genuine, udp),
		"with a mark":                  established("10.0.0.2:1", "10.0.0.1:80"),
		"with a helper":                with(inbound("10.0.0.2:1", "10.0.0.1:21"), helped),
		"with a master":                with(genuine, expectedBy(ftpControl)),
		"with NAT":                     with(genuine, translated),
	} {
		t.Run(name, func(t *testing.T) {
			w := emptyZone(t)
			must(t, w.Create(balanced))
			must(t, w.Create(direct))
			// The source writes the part for the NAT zone too, so that proves nothing.
			e := encoder{limit: agentapi.MaxSnapshot}
			e.add(networkZone, r)
			e.add(natZone, with(record{Tuple: r.Tuple, Status: genuine.Status}, translated))
			s, err := parseSnapshot(e.finish(true))
			must(t, err)
			applyMemberMove(t, s, snapshot{})
			expectZone(t, testMove.Zone, balanced, direct)
			applyMemberMove(t, snapshot{}, s)
			expectZone(t, testMove.Zone, balanced, direct)
		})
	}
}
