package server

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"testing"

	"kvnet/cluster/gossip"
	"kvnet/cluster/store"
)

// Bridges have all members of the cluster as controllers, whether these are alive or not.
func TestControllersAreAllMembers(t *testing.T) {
	node := netip.MustParseAddr("127.0.0.9")
	listen := &net.TCPAddr{IP: net.IPv4zero, Port: 6653}
	c := newControllers(listen, &Config{OpenFlowListen: "0.0.0.0:6653"})
	want := func(what string, all ...string) {
		t.Helper()
		if got, err := c.Controllers(node); !slices.Equal(got, all) || (err == nil) != (len(all) > 0) {
			t.Errorf("%s: %q, %v, want %q", what, got, err, all)
		}
	}
	want("before the members are known")
	changed := c.ControllersChanged()
	c.set(nil)
	want("one server, which the way to the node tells", "tcp:127.0.0.1:6653")
	select {
	case <-changed:
	default:
		t.Error("nobody is told")
	}

	c.Advertise("192.0.2.1")
	member := func(name, address string) store.Member { return store.Member{Name: name, Address: address} }
	stored := []store.Member{member("s1", "192.0.2.1:2380"), member("s2", "192.0.2.2:2380"), member("s3", "192.0.2.3:2380"), member("", "192.0.2.4:2380")}
	known := []gossip.Member{
		{Name: "s2", State: gossip.Failed, Meta: gossip.Meta{OpenFlow: "198.51.100.2:6654"}},
		{Name: "s9", State: gossip.Alive, Meta: gossip.Meta{OpenFlow: "198.51.100.9:6653"}},
	}
	c.SetMembers("s1", stored, known)
	three := []string{"tcp:192.0.2.1:6653", "tcp:192.0.2.3:6653", "tcp:198.51.100.2:6654"}
	want("one is failed, one was never heard, one is not a member", three...)

	changed = c.ControllersChanged()
	known[0].State = gossip.Alive
	c.SetMembers("s1", stored, known)
	want("the failed one is back", three...)
	select {
	case <-changed:
		t.Error("a member that comes back changes bridges")
	default:
	}
	c.SetMembers("s1", stored[:2], known)
	want("one was removed", three[0], three[2])

	c = newControllers(listen, &Config{OpenFlowListen: "-"})
	c.set(nil)
	want("switches may only use TLS", "ssl:127.0.0.1:6653")
}

func TestOnlyThisMachineGetsALoopbackController(t *testing.T) {
	local, remote := netip.MustParseAddr("127.0.0.9"), netip.MustParseAddr("192.0.2.11")
	const plain, secure, other = "tcp:127.0.0.1:6653", "ssl:192.0.2.1:6654", "192.0.2.2:6653"
	for name, test := range map[string]struct {
		given  bool // --openflow-listen is on loopback by its flag
		host   netip.Addr
		phase  phase
		others []string
		want   []string
		err    error
	}{
		"local":                   {host: local, want: []string{plain}},
		"local, getting an agent": {host: local, phase: movingToAgent, want: []string{secure, plain}},
		"local, in a cluster":     {host: local, others: []string{other}, err: errNeedsPlaintext},
		"remote":                  {host: remote, err: errNeedsPlaintext},
		"remote, in a cluster":    {host: remote, others: []string{other}, err: errNeedsPlaintext},
		"remote, with an agent":   {host: remote, phase: withAgent, others: []string{other}, want: []string{secure, "ssl:192.0.2.2:6654"}},
		"given, local":            {given: true, host: local, want: []string{plain}},
		"given, remote":           {given: true, host: remote, err: errOnlyLoopback},
	} {
		c := newControllers(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 6653},
			&Config{OpenFlowLocalOnly: !test.given, Agents: AgentConfig{OpenFlowListen: "192.0.2.1:6654"}})
		c.agentPort = "6654"
		c.set(test.others)
		c.setTransport(test.host, transport{"w1", test.phase})
		if got, err := c.Controllers(test.host); !slices.Equal(got, test.want) || !errors.Is(err, test.err) {
			t.Errorf("%s: %q, %v, want %q, %v", name, got, err, test.want, test.err)
		}
	}
}

// A restored server that did not know its own controller would take itself for the running original.
func TestAServerKnowsTheControllersThatItGives(t *testing.T) {
	c := newControllers(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 6653},
		&Config{OpenFlowLocalOnly: true, Agents: AgentConfig{OpenFlowListen: "192.0.2.1:6654"}})
	c.agentPort = "6654"
	c.set([]string{"192.0.2.2:6653"})
	for target, want := range map[string]struct{ own, other bool }{
		"tcp:127.0.0.1:6653": {own: true},
		"ssl:192.0.2.1:6654": {own: true},
		"ssl:192.0.2.2:6654": {other: true},
		"ssl:192.0.2.3:6654": {},
	} {
		if own, other := c.identify(target, netip.MustParseAddr("127.0.0.1")); own != want.own || other != want.other {
			t.Errorf("%s: own %t, other %t, want %+v", target, own, other, want)
		}
	}
}
