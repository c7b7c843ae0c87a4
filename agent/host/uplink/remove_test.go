package uplink

import (
	"net"
	"net/netip"
	"runtime"
	"slices"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"kvnet/model"
	"kvnet/model/uplinks"
)

// emptyHost moves the test's thread to a new namespace.
func emptyHost(t *testing.T) {
	runtime.LockOSThread() // never unlocked, so that the thread ends with the test
	must(t, unix.Unshare(unix.CLONE_NEWNET))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func linkAttrs(name string, mac net.HardwareAddr) netlink.LinkAttrs {
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.HardwareAddr = name, mac
	return attrs
}

// expectLinks compares the names of all bridges and veths.
func expectLinks(t *testing.T, want ...string) {
	t.Helper()
	links, err := netlink.LinkList()
	must(t, err)
	var names []string
	for _, link := range links {
		if link.Type() == "bridge" || link.Type() == "veth" {
			names = append(names, link.Attrs().Name)
		}
	}
	if slices.Sort(names); !slices.Equal(names, slices.Sorted(slices.Values(want))) {
		t.Errorf("the links are %q, want %q", names, want)
	}
}

func expectEgressAddresses(t *testing.T, want ...string) {
	t.Helper()
	bridge, err := netlink.LinkByName(model.NodeEgress)
	must(t, err)
	addresses, err := netlink.AddrList(bridge, netlink.FAMILY_V4)
	must(t, err)
	if !slices.EqualFunc(addresses, want, func(a netlink.Addr, text string) bool { return a.IPNet.String() == text }) {
		t.Errorf("the addresses are %v, want %v", addresses, want)
	}
}

func TestTheEgressBridgeLosesFormerAddressesAndIsRemoved(t *testing.T) {
	emptyHost(t)
	must(t, netlink.LinkAdd(&netlink.Bridge{LinkAttrs: linkAttrs("br0", nil)}))
	for _, address := range []string{"169.254.192.1/18", "169.254.192.1/18", "169.254.192.1/20", "100.64.0.1/18"} {
		must(t, PrepareEgress(netip.MustParsePrefix(address)))
		expectEgressAddresses(t, address)
	}
	must(t, PrepareEgress(netip.Prefix{}))
	expectEgressAddresses(t)
	for _, want := range []bool{true, false} {
		if existed, err := RemoveEgress(); existed != want || err != nil {
			t.Errorf("existed: %t, %v; want %t", existed, err, want)
		}
		expectLinks(t, "br0")
	}
}

func TestAHostsBridgeWithTheNameOfTheEgressStaysWithItsAddress(t *testing.T) {
	emptyHost(t)
	bridge := &netlink.Bridge{LinkAttrs: linkAttrs(model.NodeEgress, nil)}
	must(t, netlink.LinkAdd(bridge))
	address, err := netlink.ParseAddr("192.0.2.1/24")
	must(t, err)
	must(t, netlink.AddrAdd(bridge, address))

	if err := PrepareEgress(netip.MustParsePrefix("169.254.192.1/18")); err == nil {
		t.Error("the bridge was taken over")
	}
	if existed, err := RemoveEgress(); existed || err != nil {
		t.Errorf("existed: %t, %v; want false", existed, err)
	}
	expectEgressAddresses(t, "192.0.2.1/24")
}

func TestOnlyKvnetsUnneededVethsAreRemoved(t *testing.T) {
	emptyHost(t)
	own := net.HardwareAddr(slices.Concat(vethMAC, []byte{0, 0, 0, 1}))
	foreign := net.HardwareAddr{2, 0, 0, 0, 0, 1}
	needed, unneeded, otherMAC := uplinks.Veth("br0"), uplinks.Veth("br1"), uplinks.Veth("br2")
	otherName := uplinks.Link{Inner: "veth0", Outer: "veth1"}
	for pair, mac := range map[uplinks.Link]net.HardwareAddr{needed: own, unneeded: own, otherMAC: foreign, otherName: own} {
		must(t, netlink.LinkAdd(&netlink.Veth{LinkAttrs: linkAttrs(pair.Inner, mac), PeerName: pair.Outer, PeerHardwareAddr: mac}))
	}
	notVeth := uplinks.Veth("br3").Inner
	must(t, netlink.LinkAdd(&netlink.Bridge{LinkAttrs: linkAttrs(notVeth, own)}))

	host, err := ReadHost(Switch{})
	must(t, err)
	if removed, err := host.RemoveVeths([]string{"br0"}); len(removed) != 1 || err != nil {
		t.Errorf("removed %q, %v; want one pair", removed, err)
	}
	expectLinks(t, needed.Inner, needed.Outer, otherMAC.Inner, otherMAC.Outer, otherName.Inner, otherName.Outer, notVeth)
}
