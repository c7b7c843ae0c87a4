package routing

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kvnet/integration/internal/manual"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/internal/test/testenv"
	"kvnet/model"
)

// The fabric of the manual's task.
const (
	// RoutedVNI is that of the leaf's default VRF, so the kernel needs no VRF device.
	RoutedVNI = 15000
	leafHost  = 254
)

// Its addresses.
var (
	VTEP  = netip.MustParseAddr("10.1.0.1")
	VTEPs = netip.MustParsePrefix("10.1.0.0/24")
	// VRFGateways are the leaf's addresses in the subnet of its routed hosts.
	VRFGateways   = []netip.Prefix{netip.MustParsePrefix("10.77.0.1/24"), netip.MustParsePrefix("2001:db8:a4d::1/64")}
	VRFGatewayMAC = net.HardwareAddr{2, 0x1e, 0xaf, 0, 0, 1}
	// VRFCIDRs contain that subnet.
	VRFCIDRs = []string{"10.77.0.0/16", "2001:db8:a4d::/48"}
)

// LeafPeer returns the flag that makes a server a peer of the leaf.
func LeafPeer(t testing.TB) string {
	t.Helper()
	password := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(password, []byte("change-me"), 0o600); err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf(`--bgp={asn: 64512, peers: [{address: %s, asn: 64500, passwordFile: %q, evpn: {vnis: ["10000-19999"], vteps: [%s]}}]}`,
		lab.ManagementIP(model.IPv4, leafHost), password, VTEPs)
}

// Leaf is a switch of an EVPN fabric: FRR with Linux bridges. Each method fails the test if it fails.
type Leaf struct {
	*netns.NS
	// Restart kills bgpd, and starts it again.
	Restart func()

	t       testing.TB
	lab     *lab.Bare
	daemons host
}

// StartLeaf connects a leaf to the nodes of a lab, with the manual's configuration and a bridge for each VNI.
func StartLeaf(ctx context.Context, t testing.TB, b *lab.Bare, vnis ...uint32) *Leaf {
	t.Helper()
	l := &Leaf{t: t, lab: b}
	var err error
	l.NS, err = b.AddLeaf(ctx, "leaf", leafHost)
	l.check(err)
	for _, node := range slices.Concat(b.Gateways, b.Workers) {
		l.check(b.Node(node).NS.IP(ctx, "route", "add", VTEPs.String(), "via", lab.DataIP(model.IPv4, leafHost).String()))
	}
	for _, option := range []string{"ipv4/ip_forward", "ipv6/conf/all/forwarding"} {
		l.check(l.Do(func() error { return os.WriteFile("/proc/sys/net/"+option, []byte("1"), 0o600) }))
	}
	commands := fmt.Sprintf("address add %s dev lo\nlink add office address %s up type bridge mcast_snooping 0\naddress add fe80::1/64 dev office nodad\n", VTEP, VRFGatewayMAC)
	commands += fmt.Sprintf("address add %s dev office\naddress add %s dev office nodad\n", VRFGateways[0], VRFGateways[1])
	// Without a port, the bridge has no carrier, and FRR does not announce its subnet.
	commands += "link add name idle master office up type veth peer name idle-end\nlink set dev idle-end addrgenmode none up\n"
	for _, vni := range append(slices.Clip(vnis), RoutedVNI) {
		commands += fmt.Sprintf(`link add br%[1]d address 02:1e:af:00:%02[3]x:%02[4]x type bridge mcast_snooping 0
			link add vni%[1]d type vxlan id %[1]d local %[2]s dstport 4789 nolearning
			link set vni%[1]d master br%[1]d addrgenmode none
			link set vni%[1]d type bridge_slave learning off
			link set br%[1]d addrgenmode none
			link set vni%[1]d up
			link set br%[1]d up
			`, vni, VTEP, byte(vni>>8), byte(vni))
	}
	l.check(l.Batch(ctx, commands))

	_, config, _ := strings.Cut(manual.Task(t, "evpn"), "```frr\n")
	config, _, _ = strings.Cut(config, "```")
	l.daemons, l.Restart = startFRR(t, l.NS, config)
	return l
}

// AddHost plugs a host into the bridge of a VNI.
func (l *Leaf) AddHost(ctx context.Context, vni uint32, c lab.HostConfig) *lab.Host {
	l.t.Helper()
	h, err := l.lab.AddBridgedHost(ctx, l.NS, fmt.Sprint("br", vni), c)
	l.check(err)
	// zebra ignores a MAC on a port that it has not yet seen, and the bridge reports each only once.
	testenv.Eventually(l.t, "zebra knows the port of "+c.Name, func() error {
		out, err := exec.CommandContext(ctx, "vtysh", "--vty_socket", filepath.Join(l.daemons.dir, "frr"), "-d", "zebra", "-c", "show interface "+h.Tap).CombinedOutput()
		if !strings.Contains(string(out), "Master interface") {
			return errors.Join(err, errors.New(string(out)))
		}
		return nil
	})
	return h
}

// AddRoutedHost plugs a host into the subnet of VRFGateways. It has a default route for IPv4.
func (l *Leaf) AddRoutedHost(ctx context.Context, c lab.HostConfig) *lab.Host {
	l.t.Helper()
	c.Gateway = VRFGateways[0].Addr().String()
	h, err := l.lab.AddBridgedHost(ctx, l.NS, "office", c)
	l.check(err)
	return h
}

// Snoop gives the leaf a neighbour entry, as if it had seen a host's ARP. It then announces the address with the MAC.
func (l *Leaf) Snoop(ctx context.Context, vni uint32, mac string, ip netip.Addr) {
	l.t.Helper()
	l.check(l.IP(ctx, "neighbour", "replace", ip.String(), "lladdr", mac, "dev", fmt.Sprint("br", vni), "nud", "reachable"))
}

func (l *Leaf) check(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}
