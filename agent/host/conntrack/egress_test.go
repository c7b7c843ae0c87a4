package conntrack

import (
	"errors"
	"net/netip"
	"testing"

	"golang.org/x/sys/unix"

	"kvnet/agentapi"
)

var (
	egressBridge = netip.MustParsePrefix("169.254.192.1/18")
	redRouter    = netip.MustParseAddr("169.254.192.11")
	blueRouter   = netip.MustParseAddr("169.254.192.12")
	greenRouter  = netip.MustParseAddr("169.254.192.13")
	hostAddress  = netip.MustParseAddr("192.0.2.11")
	remoteServer = netip.MustParseAddr("203.0.113.5")

	unanswered  = Status{State: 1}
	established = Status{State: TCPEstablished, Replied: true, Assured: true}
	timeWait    = Status{State: TCPTimeWait, Replied: true, Assured: true}
)

// connection is a TCP entry, and what must happen to it.
type connection struct {
	name       string
	from, to   netip.Addr
	zone       uint16
	status     Status
	masquerade bool
	deleted    bool
}

func endpointOf(ip netip.Addr, port uint16) Endpoint {
	e := Endpoint{Port: port}
	copy(e.IP[:], ip.AsSlice())
	return e
}

func (c connection) create(sourcePort uint16) error {
	w, err := NewWriter(c.zone)
	if err != nil {
		return err
	}
	r := Record{Tuple: Tuple{Source: endpointOf(c.from, sourcePort), Destination: endpointOf(c.to, 80), Protocol: unix.IPPROTO_TCP}, Status: c.status}
	r.Timeout = 3600
	request := w.creation(r)
	if c.masquerade {
		const ctaNATSource = 6
		nat := natAttribute(ctaNATDestination, Tuple{Destination: endpointOf(hostAddress, sourcePort)})
		nat.Type = ctaNATSource | unix.NLA_F_NESTED
		request.AddData(nat)
	}
	return errors.Join(w.send(request), w.Close())
}

// expectDeletions puts connections into the kernel's table, and checks which of them remove deletes.
func expectDeletions(t *testing.T, remove func() error, connections []connection) {
	t.Helper()
	const firstPort = 1000
	err := deleteIf(func(entry) bool { return true })
	for i, c := range connections {
		err = errors.Join(err, c.create(firstPort+uint16(i)))
	}
	left := map[uint16]bool{}
	if err := errors.Join(err, remove(), eachEntry(func(e entry) { left[sourceOf(e.tuple).port] = true })); err != nil {
		t.Fatal(err)
	}
	for i, c := range connections {
		if deleted := !left[firstPort+uint16(i)]; deleted != c.deleted {
			t.Errorf("%s: deleted: %t, want %t", c.name, deleted, c.deleted)
		}
	}
}

func TestARouterThatLeavesTheEgressLosesOnlyItsOwnEntries(t *testing.T) {
	red, blue := agentapi.EgressRouter{Address: redRouter}, agentapi.EgressRouter{Address: blueRouter}
	for name, remove := range map[string]func() error{
		"its address is released": func() error { return DeleteEgressRouters(map[netip.Addr]bool{redRouter: true}) },
		"it moves to another host": func() error {
			var g Guard
			g.WatchEgress(Egress{Address: egressBridge, Routers: []agentapi.EgressRouter{red, blue}})
			g.WatchEgress(Egress{Address: egressBridge}) // the routers are not known
			g.WatchEgress(Egress{Address: egressBridge, Routers: []agentapi.EgressRouter{blue}})
			return g.deleteStale(g.egress)
		},
	} {
		t.Run(name, func(t *testing.T) {
			expectDeletions(t, remove, []connection{
				{name: "outbound", from: redRouter, to: remoteServer, status: established, masquerade: true, deleted: true},
				{name: "inbound", from: remoteServer, to: redRouter, status: established, deleted: true},
				{name: "another router", from: blueRouter, to: remoteServer, status: established, masquerade: true},
				{name: "another router, unanswered", from: blueRouter, to: remoteServer, status: unanswered},
				{name: "the host", from: hostAddress, to: remoteServer, status: established},
				{name: "a tenant with the same address", from: redRouter, to: remoteServer, zone: 5, status: established},
			})
		})
	}
}

func TestANewEgressTableEndsOnlyTheFlowsThatMissedItsNAT(t *testing.T) {
	var g Guard
	g.EgressInstalled()
	remove := func() error { return g.deleteStale(Egress{Address: egressBridge}) }
	expectDeletions(t, remove, []connection{
		{name: "untranslated", from: redRouter, to: remoteServer, status: unanswered, deleted: true},
		{name: "translated", from: redRouter, to: remoteServer, status: unanswered, masquerade: true},
		{name: "answered", from: redRouter, to: remoteServer, status: established},
		{name: "the host", from: hostAddress, to: remoteServer, status: unanswered},
		{name: "the bridge", from: egressBridge.Addr(), to: redRouter, status: unanswered},
		{name: "a tenant with the same address", from: redRouter, to: remoteServer, zone: 5, status: unanswered},
	})
	expectDeletions(t, remove, []connection{{name: "a later flow", from: redRouter, to: remoteServer, status: unanswered}})
}

func TestEvictionSparesEstablishedConnectionsAndRoutersWithinTheirShare(t *testing.T) {
	const share = 4
	connections := []connection{
		{name: "above the share, unanswered", from: redRouter, to: remoteServer, status: unanswered, deleted: true},
		{name: "above the share, closed", from: redRouter, to: remoteServer, status: timeWait, deleted: true},
		{name: "above half of it, closed", from: blueRouter, to: remoteServer, status: timeWait, deleted: true},
		{name: "above half of it, unanswered", from: blueRouter, to: remoteServer, status: unanswered},
		{name: "above half of it, established", from: blueRouter, to: remoteServer, status: established},
		{name: "at half of it, closed", from: greenRouter, to: remoteServer, status: timeWait},
		{name: "at half of it, unanswered", from: greenRouter, to: remoteServer, status: unanswered},
	}
	for range share + 1 {
		connections = append(connections,
			connection{name: "above the share, established", from: redRouter, to: remoteServer, status: established},
			connection{name: "the host", from: hostAddress, to: remoteServer, status: timeWait})
	}
	usage := newEgressUsage(Egress{Address: egressBridge})
	usage.share = share
	expectDeletions(t, func() error { return errors.Join(eachEntry(usage.add), deleteIf(usage.evict)) }, connections)
}
