package check

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"
	"github.com/insomniacslk/dhcp/dhcpv4"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
	"kvnet/southbound/tap"
	"kvnet/southbound/trace"
)

// segment is a VLAN of a physical network, or its untagged part.
type segment struct {
	patch string
	tag   uint16
}

func (s segment) String() string {
	name := "physical network " + strings.TrimPrefix(s.patch, model.PatchPortPrefix)
	if s.tag != 0 {
		name += fmt.Sprintf(", VLAN %d", s.tag)
	}
	return name
}

// dhcp asks for an address in each physical network with VMs, from one of its workers. Kvnet answers
// only its ports, so an offer is somebody else's. The offer is not taken.
func (c *checker) dhcp(ctx context.Context) error {
	mac := probeMAC(0)
	discover, err := dhcpv4.NewDiscovery(mac[:])
	if err != nil {
		return fmt.Errorf("build a DHCP request: %w", err)
	}
	x := tap.Experiment{Wait: dhcpWait}
	var segments []segment
	for s, uplink := range c.segments() {
		frame, err := tap.Frame(trace.Packet{EthSrc: mac, EthDst: packet.Broadcast, VLAN: s.tag, Protocol: flow.ProtoUDP,
			Src: netip.IPv4Unspecified(), Dst: netip.AddrFrom4([4]byte{255, 255, 255, 255}), SrcPort: dhcpv4.ClientPort, DstPort: dhcpv4.ServerPort}, discover.ToBytes())
		if err != nil {
			return err
		}
		offers := flow.Match{InPort: flow.NumberedPort(uplink.Number), VLAN: matchVLAN(s.tag), EthType: flow.EthTypeIPv4, IPProto: flow.ProtoUDP,
			TPSrc: flow.ExactPort(dhcpv4.ServerPort), TPDst: flow.ExactPort(dhcpv4.ClientPort)}
		segments = append(segments, s)
		x.Probes = append(x.Probes, tap.Probe{Switch: uplink.DPID, Actions: []flow.Action{flow.Output{Port: offers.InPort}}, Frame: frame})
		x.Taps = append(x.Taps, c.passingTap(uplink, offers, trace.Packet{VLAN: s.tag, Protocol: flow.ProtoUDP}))
	}
	seen, err := c.run(ctx, x)
	for i, frames := range seen {
		for _, frame := range frames {
			if p := gopacket.NewPacket(frame, layers.LayerTypeEthernet, gopacket.Lazy); p.LinkLayer() != nil && p.NetworkLayer() != nil {
				c.add(warning, "dhcp", segments[i].String(),
					fmt.Sprintf("a second DHCP server answers at %s (MAC %s); it may lease the addresses of VMs to other machines", p.NetworkLayer().NetworkFlow().Src(), p.LinkLayer().LinkFlow().Src()),
					"stop it, or exclude the networks' ipPool and the ports' ipAddress from its range")
			}
		}
	}
	return err
}

// passingTap returns a tap on an uplink that classifies frames as the wanted rules do a packet, so that VMs still get
// what is for them.
func (c *checker) passingTap(uplink *model.SwitchPort, m flow.Match, p trace.Packet) flow.Rule {
	b := c.classifiers[uplink.DPID]
	if b == nil {
		b = &trace.Bridge{}
		c.Engine.Wanted(uplink.DPID, func(r flow.Rule, _ flow.Owner) {
			if r.Table == flow.TableClassify {
				b.Rules = append(b.Rules, trace.Rule{Rule: r})
			}
		})
		c.classifiers[uplink.DPID] = b
	}
	t := flow.Rule{Switch: uplink.DPID, Match: m}
	if r := b.First(trace.Port{Name: uplink.Name, Number: uplink.Number}, p); r != nil {
		t.Actions, t.Goto = r.Actions, r.Goto
	}
	return t
}

// segments returns for each segment that VMs may be in a port of a worker that leads there.
func (c *checker) segments() map[segment]*model.SwitchPort {
	out := map[segment]*model.SwitchPort{}
	for n := range c.DB.Networks() {
		if !n.ServesDHCP() || n.ExternalIPv4 {
			continue // it is meant to have another server
		}
		tag, _ := handlers.VLANTag(c.DB.View, n.ID)
		ends := c.endpointsOf(n)
		if i := slices.IndexFunc(ends, func(e endpoint) bool { return !e.gateway }); i >= 0 {
			for _, port := range c.uplinks(ends[i], n) {
				out[segment{port.Name, tag}] = port
			}
		}
	}
	return out
}
