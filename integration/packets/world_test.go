package packets

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/harness"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/internal/test/testenv"
	"kvnet/internal/test/testseed"
	"kvnet/model"
	"kvnet/southbound/flow"
)

// The addresses of the reference topology.
const (
	routerMACText = "fa:00:00:00:00:0a"

	vmAMAC = "fa:16:3e:00:00:11"
	vmBMAC = "fa:16:3e:00:00:12"
	vmCMAC = "fa:16:3e:00:00:21"
	vmDMAC = "fa:16:3e:00:00:14"
	vmFMAC = "fa:16:3e:00:00:31"
)

var (
	snatIP    = netip.MustParseAddr("172.16.0.100")
	peerIP    = netip.MustParseAddr(lab.PeerIP)
	peerMAC   = mustMAC(lab.PeerMAC)
	internet  = netip.MustParseAddr(lab.InternetIP)
	outside   = mustMAC("fe:00:00:00:00:02") // what SNAT answers and leaves with
	broadcast = mustMAC("ff:ff:ff:ff:ff:ff")
	routerMAC = mustMAC(routerMACText)

	gatewayFlat1 = netip.MustParseAddr("192.168.10.1")
	gatewayFlat2 = netip.MustParseAddr("192.168.20.1")
)

const (
	// soon is how long the switches may take to follow a write.
	soon = harness.Timeout
	// never is how long a test watches for something that must not happen.
	never = 1500 * time.Millisecond
)

// world is the reference topology with FLAT networks and a server: flat1 and
// flat2 behind router r1, which leaves through gw1.
type world struct {
	*harness.Flat
	t   testing.TB
	ctx context.Context

	vlans    map[string]uint16 // of networks that have one
	bridges  map[string]string // of tunnel networks, on workers
	router   map[string]any
	ext      *lab.Host
	services struct{ tcp, udp *probe.Service }
}

// vm is a VM of the reference topology.
type vm struct{ name, network, worker, mac, ip, gateway string }

var (
	vmA = vm{"vma", "flat2", "w1", vmAMAC, "192.168.20.11", "192.168.20.1"}
	vmB = vm{"vmb", "flat2", "w2", vmBMAC, "192.168.20.12", "192.168.20.1"}
	vmC = vm{"vmc", "flat1", "w2", vmCMAC, "192.168.10.21", "192.168.10.1"}
	vmD = vm{"vmd", "flat2", "w1", vmDMAC, "192.168.20.14", "192.168.20.1"}
	vmF = vm{"vmf", "flat1", "w1", vmFMAC, "192.168.10.31", "192.168.10.1"}
)

// newWorld builds the topology and writes the networks. The router is written by
// each test.
func newWorld(t testing.TB, c lab.FlatConfig, o harness.Options) *world {
	t.Helper()
	return newWorldOf(t, c, o, flatNetworks...)
}

// flatNetworks are the internal networks of the reference topology.
var flatNetworks = []network{{id: "flat1", subnet: "192.168.10"}, {id: "flat2", subnet: "192.168.20"}}

// network is a FLAT network or, with a VLAN id, a VLAN network. One with a type travels
// in tunnels of that type.
type network struct {
	id, subnet string
	vlan       uint16
	tunnel     string
	segment    uint32
	flat       bool   // whatever the command line asks for
	physical   string // its physicalNetwork, unless it is a tunnel network
}

// inside lets all tests run with other networks where they have FLAT ones.
var inside = flag.String("inside", "FLAT", "type of the internal networks without VLAN: FLAT, VLAN, VXLAN, GRE or GENEVE")

// repeatInTunnels has the long suite run a test with a drawn type of tunnel as well.
func repeatInTunnels(t *testing.T) {
	testenv.Repeat(t, testseed.Pick[testenv.Condition](t, "-inside=VXLAN", "-inside=GRE", "-inside=GENEVE"))
}

// forTypes runs a test in parallel subtests, with the reference networks as each of these types.
// Under -short only the first type runs. With -inside only FLAT does, which that flag replaces.
func forTypes(t *testing.T, test func(*testing.T, []network), types ...string) {
	for i, kind := range types {
		if *inside != "FLAT" && kind != "FLAT" {
			continue
		}
		t.Run(kind, func(t *testing.T) {
			harness.LongUnless(t, i == 0 || *inside != "FLAT")
			t.Parallel()
			test(t, ofType(kind, flatNetworks))
		})
	}
}

// ofType turns the FLAT ones among networks into another type.
func ofType(kind string, networks []network) []network {
	networks = slices.Clone(networks)
	for i, n := range networks {
		switch {
		case kind == "FLAT" || n.vlan != 0 || n.tunnel != "" || n.flat:
		case kind == "VLAN":
			networks[i].vlan = uint16(201 + i)
		default:
			networks[i].tunnel, networks[i].segment = kind, uint32(1000*(i+1))
		}
	}
	return networks
}

// newWorldOf is newWorld with other networks behind r1.
func newWorldOf(t testing.TB, c lab.FlatConfig, o harness.Options, internal ...network) *world {
	t.Helper()
	given := internal
	internal = ofType(*inside, given)
	o.ManageBridges = slices.ContainsFunc(internal, func(n network) bool { return n.tunnel != "" })
	if *inside != "FLAT" && !o.ManageBridges && slices.Equal(internal, given) {
		t.Skipf("it has no %s network", *inside)
	}
	w := &world{t: t, ctx: harness.Context(t, 10*time.Minute), vlans: map[string]uint16{}, bridges: map[string]string{}}
	w.Flat = harness.StartFlat(t, w.ctx, c, o)
	w.ext = w.Host(lab.External)
	var ids []string
	for _, n := range internal {
		w.createNetwork(n)
		ids = append(ids, n.id)
	}
	w.createNetwork(network{id: "ext-net", subnet: "172.16.0", vlan: c.ExternalVLAN})
	w.router = testbed.RouterBody("r1", routerMACText, "ext-net", snatIP.String(), ids...)
	return w
}

func (w *world) createNetwork(n network) {
	w.t.Helper()
	d := testbed.Network{ID: n.id, CIDR: n.subnet + ".0/24"}
	if n.vlan != 0 {
		d.Type, d.Segment, w.vlans[n.id] = model.NetworkVLAN, uint32(n.vlan), n.vlan
	}
	if n.tunnel != "" {
		d.Type, d.Segment = model.NetworkType(n.tunnel), n.segment
		w.bridges[n.id] = d.Bridge()
	}
	body := d.Body()
	if n.tunnel == "" && n.physical != "" {
		body["physicalNetwork"] = n.physical
	}
	w.Create(w.ctx, "network", body)
}

// newSNATWorld is a world in which r1 works, with VMs and with services behind the
// upstream router.
func newSNATWorld(t *testing.T, vms ...vm) *world {
	t.Helper()
	return newSNATWorldOf(t, flatNetworks, vms...)
}

// newSNATWorldOf is newSNATWorld with other networks behind r1.
func newSNATWorldOf(t *testing.T, internal []network, vms ...vm) *world {
	t.Helper()
	w := newWorldOf(t, lab.FlatConfig{Workers: 2, ControlledPhysical: true}, harness.Options{}, internal...)
	w.connect(vms...)
	return w
}

// connect starts VMs and services and writes the router.
func (w *world) connect(vms ...vm) {
	w.t.Helper()
	for _, v := range vms {
		w.startVM(v)
	}
	w.serve()
	w.createRouter()
	w.waitSNAT(snatIP)
	w.waitInstalled()
}

func (w *world) serve() {
	w.t.Helper()
	port := netip.AddrPortFrom(internet, 443)
	w.services.tcp, w.services.udp = harness.ServeTCP(w.t, w.ext.NS, port), harness.ServeUDP(w.t, w.ext.NS, port)
}

// startVM plugs a VM in and writes its port.
func (w *world) startVM(v vm) {
	w.t.Helper()
	w.plug(v)
	w.Create(w.ctx, "port", v.port())
}

// plug makes a VM and plugs it into the bridge of its network.
func (w *world) plug(v vm) {
	w.t.Helper()
	c := lab.HostConfig{Name: v.name, MAC: v.mac, Gateway: v.gateway, VLAN: w.vlans[v.network]}
	if v.ip != "" {
		c.Address = v.ip + "/24"
	}
	if w.bridges[v.network] != "" {
		c.MTU = testbed.TunnelMTU
	}
	w.PlugVM(w.ctx, v.worker, w.bridgeOf(v), c)
}

// bridgeOf is the bridge where a VM plugs in.
func (w *world) bridgeOf(v vm) string { return cmp.Or(w.bridges[v.network], lab.BrInt) }

// port is the body that writes a VM's port.
func (v vm) port() map[string]any { return testbed.PortBody(v.name, v.network, v.mac, v.ip, v.worker) }

func (w *world) createRouter() {
	w.t.Helper()
	w.Create(w.ctx, "router", w.router)
}

// updateRouter writes r1 with some fields changed.
func (w *world) updateRouter(change map[string]any) {
	w.t.Helper()
	for k, v := range change {
		w.router[k] = v
	}
	w.Must(w.ctx, http.MethodPut, server.ObjectPath("router", "r1"), w.router)
}

// waitSNAT waits until gw1 has the rules that translate to address.
func (w *world) waitSNAT(address netip.Addr) {
	w.t.Helper()
	w.waitSNATOn(lab.Gateway, address)
}

// waitSNATOn waits until a gateway has the rules that translate to address.
func (w *world) waitSNATOn(gateway string, address netip.Addr) {
	w.t.Helper()
	w.waitRulesOn(gateway, "SNAT rules for "+address.String(), func(rules []ovs.Flow) error {
		for _, part := range []string{"nat(src=" + address.String() + ")", "nw_dst=" + address.String(), "arp_tpa=" + address.String()} {
			if !slices.ContainsFunc(rules, func(f ovs.Flow) bool { return f.Table == 31 && strings.Contains(f.String(), part) }) {
				return fmt.Errorf("no rule with %s", part)
			}
		}
		return nil
	})
}

// waitRules waits until the rules of gw1's br-int pass a check.
func (w *world) waitRules(what string, check func([]ovs.Flow) error) {
	w.t.Helper()
	w.waitRulesOn(lab.Gateway, what, check)
}

// waitRulesOn waits until the rules of a gateway's br-int pass a check.
func (w *world) waitRulesOn(gateway, what string, check func([]ovs.Flow) error) {
	w.t.Helper()
	harness.Eventually(w.t, soon, what, func() error {
		rules, err := w.Node(gateway).Flows(w.ctx, lab.BrInt)
		if err != nil {
			return err
		}
		return check(rules)
	})
	w.waitFlowCache(gateway)
}

// flows reads the rules of a bridge, without the external hosts that a gateway learns at any time.
func (w *world) flows(node, bridge string) []ovs.Flow {
	w.t.Helper()
	rules, err := w.Node(node).Flows(w.ctx, bridge)
	if err != nil {
		w.t.Fatal(err)
	}
	return slices.DeleteFunc(rules, func(f ovs.Flow) bool { return f.Table == int(flow.TableGwLearned) })
}

// capture collects what comes to a host, until the test ends.
func (w *world) capture(h *lab.Host) *probe.Capture {
	w.t.Helper()
	return w.captureAt(h.NS, "eth0")
}

// captureSent collects what a VM sends, until the test ends.
func (w *world) captureSent(v vm) *probe.Capture {
	w.t.Helper()
	return w.captureAt(w.Node(v.worker).NS, w.Host(v.name).Tap)
}

func (w *world) captureAt(ns *netns.NS, iface string) *probe.Capture {
	w.t.Helper()
	c, err := probe.StartCapture(ns, iface)
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() {
		if _, err := c.Stop(); err != nil {
			w.t.Error(err)
		}
	})
	return c
}

// within is a context of that length.
func (w *world) within(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(w.ctx, d)
	w.t.Cleanup(cancel)
	return ctx
}

// watch lets the time pass in which something must not happen.
func watch(d time.Duration) { time.Sleep(d) }

// isIPv4 accepts IPv4 packets that match accepts.
func isIPv4(match func(*layers.Ethernet, *layers.IPv4) bool) func(gopacket.Packet) bool {
	return func(p gopacket.Packet) bool {
		ip, ok := p.Layer(layers.LayerTypeIPv4).(*layers.IPv4)
		if !ok {
			return false
		}
		ethernet, ok := p.Layer(layers.LayerTypeEthernet).(*layers.Ethernet)
		return ok && match(ethernet, ip)
	}
}

// anyIPv4 accepts all IPv4 packets.
var anyIPv4 = isIPv4(func(*layers.Ethernet, *layers.IPv4) bool { return true })

// hasEndpoint accepts TCP segments from or to an address and port, and so none of other connections
// that are still closing.
func hasEndpoint(e netip.AddrPort) func(gopacket.Packet) bool {
	return func(p gopacket.Packet) bool {
		ip, isIP := p.Layer(layers.LayerTypeIPv4).(*layers.IPv4)
		tcp, isTCP := p.Layer(layers.LayerTypeTCP).(*layers.TCP)
		address, port := e.Addr().AsSlice(), layers.TCPPort(e.Port())
		return isIP && isTCP && (ip.SrcIP.Equal(address) && tcp.SrcPort == port || ip.DstIP.Equal(address) && tcp.DstPort == port)
	}
}

func describe(frames []probe.Frame) string {
	var b strings.Builder
	for _, f := range frames {
		fmt.Fprintln(&b, f)
	}
	return b.String()
}

func mustMAC(s string) model.MAC {
	m, err := model.ParseMAC(s)
	if err != nil {
		panic(err)
	}
	return m
}
