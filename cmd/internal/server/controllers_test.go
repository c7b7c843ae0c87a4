package server

import (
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
		if got := c.Controllers(node); !slices.Equal(got, all) {
			t.Errorf("%s: %q, want %q", what, got, all)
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
