package agent

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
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
	"kvnet/internal/pause"
	"kvnet/internal/test/testenv"
	"kvnet/model"
)

// underlay is a site whose VMs share the wire with the nodes. The uplink of w1 is a Linux bridge, and
// that of w2 an Open vSwitch bridge.
type underlay struct {
	*site
	flat pair
	wire *probe.Capture
	// frames counts the test's frames, so that each has a text of its own.
	frames int
}

func newUnderlay(t *testing.T, c lab.BareConfig, flags ...string) *underlay {
	t.Helper()
	s := newHosts(t, c, flags...)
	s.addLinuxBridge(w1, "br0", "mgmt")
	s.addOVSBridge(w2, "br0", "mgmt")
	s.moveAddress(w1, "br0")
	s.moveAddress(w2, "br0")
	s.putNodes(http.MethodPost, "flt", map[string]string{w1: "br0", w2: "br0"}, true)
	s.StartAgentsOn(s.Nodes())
	s.waitComplete(s.Nodes()...)
	u := &underlay{site: s, flat: s.addPair(flatNetwork)}
	u.wire = u.capture(s.ServerNS)
	return u
}

func (s *site) capture(ns *netns.NS) *probe.Capture {
	s.T.Helper()
	c, err := probe.StartCapture(ns, "eth0")
	s.NoError(err)
	s.T.Cleanup(func() { _, _ = c.Stop() })
	return c
}

func (s *site) macOf(node, intf string) model.MAC {
	s.T.Helper()
	mac, err := model.ParseMAC(s.Shell(node, "ip -br link show "+intf+" | awk '{print $3}'"))
	s.NoError(err)
	return mac
}

var broadcastMAC = model.MAC{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}

// ethernet returns a frame. The words are its tags and its EtherType.
func ethernet(to, from model.MAC, payload []byte, words ...uint16) []byte {
	frame := slices.Concat(to[:], from[:])
	for _, w := range words {
		frame = binary.BigEndian.AppendUint16(frame, w)
	}
	return append(frame, payload...)
}

// textLength is that of the text that send appends.
const textLength = len("<frame 0000>")

// datagram returns an IPv4 header whose length covers that text, because br_netfilter trims the rest.
func (u *underlay) datagram(from netip.Addr) []byte {
	packet, err := probe.Serialize(
		&layers.IPv4{Version: 4, TTL: 64, Protocol: 253, SrcIP: from.AsSlice(), DstIP: flatNetwork.Address(255).AsSlice()}, make(gopacket.Payload, textLength))
	u.NoError(err)
	return packet[:len(packet)-textLength]
}

func arpRequest(hardwareType byte, mac model.MAC, from netip.Addr) []byte {
	return slices.Concat([]byte{0, hardwareType, 8, 0, 6, 4, 0, 1}, mac[:], from.AsSlice(), make([]byte, 6), flatNetwork.Address(250).AsSlice())
}

// send sends a frame, and returns what finds it in a capture.
func (u *underlay) send(from *probe.Capture, frame []byte) func(gopacket.Packet) bool {
	u.T.Helper()
	u.frames++
	text := fmt.Appendf(nil, "<frame %04d>", u.frames)
	u.NoError(from.Send(slices.Concat(frame, text)))
	return func(p gopacket.Packet) bool { return bytes.Contains(p.Data(), text) }
}

// guest is a VM that sends broadcasts of the test's making.
type guest struct {
	*probe.Capture
	mac model.MAC
	ip  netip.Addr
}

func (u *underlay) guest(i int) guest {
	return guest{u.capture(u.flat.vms[i].NS), model.MAC{0xfa, 0x16, 0x3e, 2, 0, byte(i)}, u.flat.addresses[i]}
}

// reachesWire reports whether a frame from a VM gets there before a later one from the marker on its node.
func (u *underlay) reachesWire(from *probe.Capture, marker guest, frame []byte) bool {
	u.T.Helper()
	sent := u.send(from, frame)
	for range 2 { // the switch reads its ports in any order
		ovs.WaitForUpcalls()
		_, err := u.wire.Wait(u.Within(timeout), 1, u.send(marker.Capture, ethernet(broadcastMAC, marker.mac, arpRequest(1, marker.mac, marker.ip), 0x0806)))
		u.NoError(err)
	}
	return len(u.wire.Matching(sent)) > 0
}

// waitMACRules waits until both workers have learned of some MACs. It goes on after a timeout, so that
// the frames show what is wrong.
func (u *underlay) waitMACRules(macs map[string]model.MAC) {
	ctx := u.Within(timeout)
	for _, worker := range []string{w1, w2} {
		for _, mac := range macs {
			for !strings.Contains(u.Shell(worker, "ovs-ofctl -O OpenFlow13 dump-flows br-int"), "dl_src="+mac.String()) && pause.For(ctx, 100*time.Millisecond) {
			}
		}
	}
	u.WaitInstalled(u.Ctx)
}

func TestUnderlayWithoutPortSecurity(t *testing.T) {
	t.Parallel()
	u := newUnderlay(t, lab.BareConfig{Gateways: 1, Workers: 2}, "--guard=false", "--security-groups=false")
	nodes := map[string]model.MAC{
		"w1": u.macOf(w1, "br0"), "w2": u.macOf(w2, "br0"), "gw1, which shares no uplink": u.macOf(gw1, "mgmt"), "gw1's routers": model.FirstExternalMAC,
	}
	u.waitMACRules(nodes)
	stranger := model.MAC{2, 0, 0, 0, 0, 0x99}
	for i, worker := range []string{w1, w2} {
		vm := u.guest(i)
		c := flatNetwork.Guest(fmt.Sprint("portless", i), fmt.Sprint("fa:16:3e:03:00:0", i), flatNetwork.Address(111+i).String())
		for name, sender := range map[string]*probe.Capture{"a port": vm.Capture, "no port": u.capture(u.PlugVM(u.Ctx, worker, lab.BrInt, c).NS)} {
			passes := func(mac model.MAC, payload []byte, words ...uint16) bool {
				return u.reachesWire(sender, vm, ethernet(broadcastMAC, mac, payload, words...))
			}
			for what, words := range map[string][]uint16{"no tag": {0x0800}, "a tag": {0x8100, 7, 0x0800}, "a priority tag": {0x8100, 0xa000, 0x0800}} {
				u.Eventually("a frame with "+what+" from any MAC and address", func() error {
					if !passes(stranger, u.datagram(flatNetwork.Address(150)), words...) {
						return errors.New("it is dropped")
					}
					return nil
				})
			}
			for what, tags := range map[string][]uint16{
				"no tag": nil, "a priority tag": {0x8100, 0xa000}, "two priority tags": {0x8100, 0, 0x8100, 0},
				"two tags": {0x8100, 7, 0x8100, 0}, "two 802.1ad tags": {0x88a8, 7, 0x88a8, 0}, "three tags": {0x8100, 7, 0x8100, 0, 0x8100, 0},
			} {
				if passes(stranger, u.datagram(management[gw1]), append(tags, 0x0800)...) {
					t.Errorf("a VM with %s on %s sends from a node's address with %s", name, worker, what)
				}
			}
			if passes(stranger, arpRequest(6, stranger, management[gw1]), 0x0806) {
				t.Errorf("a VM with %s on %s claims a node's address with the hardware type IEEE 802", name, worker)
			}
			for node, mac := range nodes {
				if passes(mac, u.datagram(vm.ip), 0x0800) {
					t.Errorf("a VM with %s on %s sends from the MAC of %s", name, worker, node)
				}
			}
		}
	}
}

func TestUnderlayPortWithANodesMAC(t *testing.T) {
	t.Parallel()
	u := newUnderlay(t, lab.BareConfig{Workers: 2})
	u.Create(u.Ctx, "network", vlanNetwork.Body())
	// A Linux bridge learns MACs for all VLANs at once.
	for i, c := range []struct {
		node    string
		network testbed.Network
	}{{w2, flatNetwork}, {w1, vlanNetwork}} {
		mac, ip := u.macOf(c.node, "br0"), c.network.Address(120)
		config := c.network.Guest(fmt.Sprint("twin", i), mac.String(), ip.String())
		config.InterfaceID = config.Name
		vm := u.capture(u.PlugVM(u.Ctx, w1, lab.BrInt, config).NS)
		u.Create(u.Ctx, "port", testbed.PortBody(config.Name, c.network.ID, config.MAC, ip.String(), "", flatNetwork.ID))
		// A later port works only after the leader has dealt with this one.
		later := flatNetwork.Guest(fmt.Sprint("later", i), fmt.Sprint("fa:16:3e:03:00:0", i), flatNetwork.Address(111+i).String())
		u.NoError(probe.Ping(u.Within(timeout), u.addVM(w1, later).NS, u.flat.addresses[0]))
		if u.reachesWire(vm, u.guest(0), ethernet(broadcastMAC, mac, arpRequest(1, mac, ip), 0x0806)) {
			t.Fatalf("a VM of network %s sends from the MAC of %s", c.network.ID, c.node)
		}
		u.NoError(probe.Ping(u.Within(timeout), u.flat.vms[0].NS, management[c.node]))
	}
}

// addVM adds a VM with a port to flatNetwork.
func (u *underlay) addVM(worker string, c lab.HostConfig) *lab.Host {
	return u.AddGuest(flatNetwork, worker, c, flatNetwork.ID)
}

func TestUnderlayStaysUntrackedAfterAVMHasUsedManyMACs(t *testing.T) {
	t.Parallel()
	harness.Long(t)
	testenv.Need(t, testenv.HostSwitch) // the emulated machine is too slow for so many flows
	u := newUnderlay(t, lab.BareConfig{Workers: 2}, "--guard=false", "--security-groups=false")
	vm, host := u.guest(0), u.macOf(w1, "br0")
	for i := range 70000 {
		u.NoError(vm.Send(ethernet(host, model.MAC{2, 0xaa, 0, byte(i >> 16), byte(i >> 8), byte(i)}, make([]byte, 46), 0x88b5)))
		if i%100 == 0 { // so that no queue overflows
			u.NoError(probe.Ping(u.Within(timeout), u.flat.vms[0].NS, management[w1]))
		}
	}
	if n, err := strconv.Atoi(u.Shell(w1, "cat /sys/class/net/kvv1-br0/statistics/rx_packets")); err != nil || n < 69000 {
		t.Fatalf("the host's bridge has got %d frames: %v", n, err)
	}
	p := u.flat
	p.addresses[0] = flatNetwork.Address(111)
	p.vms[0] = u.addVM(w1, flatNetwork.Guest("later", "fa:16:3e:03:00:00", p.addresses[0].String()))
	u.ping(p)
	u.requireUntracked(p)
}

func TestUnderlayProtectsTheIPv6AddressesOfNodes(t *testing.T) {
	t.Parallel()
	u := newUnderlay(t, lab.BareConfig{Workers: 2}, "--guard=false", "--security-groups=false")
	node, free := netip.MustParseAddr("2001:db8::13"), netip.MustParseAddr("2001:db8::14")
	third := testbed.Object{"hostname": "third", "type": "OTHER", "managementIp": node}
	u.Must(u.Ctx, http.MethodPost, server.NodePath, testbed.Object{"nodes": []testbed.Object{third}})
	u.WaitInstalled(u.Ctx)
	for i := range 2 {
		vm := u.guest(i)
		passes := func(from netip.Addr, next layers.IPProtocol, payload []byte) bool {
			// The text that send appends completes an experimental option, because br_netfilter trims what follows the packet.
			packet, err := probe.Serialize(
				&layers.IPv6{Version: 6, HopLimit: 255, NextHeader: next, SrcIP: from.AsSlice(), DstIP: net.IPv6linklocalallnodes},
				gopacket.Payload(slices.Concat(payload, []byte{253, 2, 0, 0}, make([]byte, textLength))))
			u.NoError(err)
			packet = packet[:len(packet)-textLength]
			return u.reachesWire(vm.Capture, vm, ethernet(model.MAC{0x33, 0x33, 0, 0, 0, 1}, vm.mac, packet, 0x86dd))
		}
		advertises := func(target netip.Addr, options int) bool {
			header, option := []byte{layers.ICMPv6TypeNeighborAdvertisement, 0, 0, 0, 0x20, 0, 0, 0}, append([]byte{2, 1}, vm.mac[:]...)
			return passes(free, layers.IPProtocolICMPv6, slices.Concat(header, target.AsSlice(), slices.Repeat(option, options)))
		}
		u.Eventually("packets from and about other addresses", func() error {
			if !passes(free, 253, []byte("data")) || !passes(netip.IPv6Unspecified(), 253, []byte("data")) || !advertises(free, 1) {
				return errors.New("they are dropped")
			}
			return nil
		})
		if passes(node, 253, []byte("data")) {
			t.Errorf("VM %d sends from a node's address", i)
		}
		for options := range 3 {
			if advertises(node, options) {
				t.Errorf("VM %d advertises a node's address with %d options", i, options)
			}
		}
	}
}
