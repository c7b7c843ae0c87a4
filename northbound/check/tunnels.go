package check

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/tap"
	"kvnet/southbound/trace"
)

// tunnelKinds are the bytes that a tunnel adds to a VM's packet.
var tunnelKinds = map[model.NetworkType]struct{ overhead int }{model.NetworkVXLAN: {50}, model.NetworkGENEVE: {50}, model.NetworkGRE: {42}}

// outer says what firewalls see of a tunnel.
func (c *checker) outer(kind model.NetworkType) string {
	if kind == model.NetworkGRE {
		return "IP protocol 47"
	}
	return fmt.Sprint("UDP port ", c.TunnelPorts.Of(strings.ToLower(string(kind))))
}

// Lengths of test packets, from their IP header on.
const (
	headersLen = 28
	shortest   = 68
	longest    = 9216
)

// usualMTUs are tried too, so that a finding can say what fits.
var usualMTUs = []int{1280, 1350, 1400, 1450, 1500}

// crossing is a test packet from one node to another.
type crossing struct {
	kind     model.NetworkType
	from, to *model.Node
	length   int
}

// tunnels sends packets through each type of tunnel that is in use: a short one, and one with the MTU
// of each network. The nodes form a ring, so the work grows with their number and not with its square.
func (c *checker) tunnels(ctx context.Context) error {
	crossings := c.crossings()
	x := tap.Experiment{Wait: crossingWait, Enough: allSeen}
	for i, way := range crossings {
		probe, arrival, err := c.tunnelProbe(way, probeMAC(i+1))
		if err != nil {
			return err
		}
		x.Probes, x.Taps = append(x.Probes, probe), append(x.Taps, arrival)
	}
	seen, err := c.run(ctx, x)
	if err != nil {
		return err
	}
	var working []crossing
	tooLong, open := map[crossing][]string{}, false
	for i, way := range crossings { // the shortest packet of each way comes first
		switch arrived := len(seen[i]) > 0; {
		case way.length == shortest:
			if open = arrived; !open {
				c.add(problem, "tunnel", way.String(), fmt.Sprintf("no %s packet arrives at %s", way.kind, way.to.DataIP),
					"look at dataIp of both nodes, at the route between them, and whether firewalls allow "+c.outer(way.kind))
			} else {
				working = append(working, way)
			}
		case open && !arrived:
			size := crossing{kind: way.kind, length: way.length}
			tooLong[size] = append(tooLong[size], way.String())
		}
	}
	for n := range c.DB.Networks() {
		if ways := tooLong[crossing{kind: n.Type, length: probeLength(n)}]; len(ways) > 0 {
			overhead, fits := tunnelKinds[n.Type].overhead, shortest
			for _, mtu := range usualMTUs {
				if mtu < probeLength(n) && tooLong[crossing{kind: n.Type, length: mtu}] == nil {
					fits = mtu
				}
			}
			c.add(problem, "mtu", "network "+n.ID, fmt.Sprintf("packets of its mtu %d don't fit through the tunnel %s; %d bytes do", n.MTU, some(ways), fits),
				fmt.Sprintf("give the interfaces with the nodes' dataIp, and all between them, an MTU of %d; or make the network's mtu %d less than theirs", int(n.MTU)+overhead, overhead))
		}
	}
	return c.tunnelSources(ctx, working)
}

// tunnelProbe returns a test packet for a MAC, and the tap that sees it arrive.
func (c *checker) tunnelProbe(way crossing, mac model.MAC) (tap.Probe, flow.Rule, error) {
	nobody := netip.IPv4Unspecified()
	frame, err := tap.Frame(trace.Packet{EthSrc: probeMAC(0), EthDst: mac, Protocol: flow.ProtoUDP, Src: nobody, Dst: nobody}, make([]byte, way.length-headersLen))
	// No network has the segment id 0, so no VM gets the packet.
	probe := tap.Probe{Switch: way.from.TunnelDPID(), Frame: frame, Actions: []flow.Action{
		flow.SetIP{Field: flow.FieldTunDst, IP: way.to.DataIP}, flow.Output{Port: flow.NumberedPort(c.tunnelPort(way.from, way.kind).Number)},
	}}
	return probe, flow.Rule{Switch: way.to.TunnelDPID(), Match: flow.Match{EthDst: mac, TunID: flow.Uint64(0)}}, err
}

// tunnelSources tries working tunnels again, with taps for only the addresses that the sender's packets are
// accepted from.
func (c *checker) tunnelSources(ctx context.Context, ways []crossing) error {
	x := tap.Experiment{Wait: crossingWait}
	var wayOfTap []int
	for i, way := range ways {
		probe, arrival, err := c.tunnelProbe(way, probeMAC(i+1))
		if err != nil {
			return err
		}
		x.Probes = append(x.Probes, probe)
		for _, ip := range slices.Compact([]netip.Addr{way.from.DataIP, way.from.ManagementIP}) {
			if ip.Is4() {
				arrival.Match.TunSrc = flow.Host(ip)
				x.Taps, wayOfTap = append(x.Taps, arrival), append(wayOfTap, i)
			}
		}
	}
	accepted := func(seen tap.Seen) []bool {
		out := make([]bool, len(ways))
		for i, frames := range seen {
			out[wayOfTap[i]] = out[wayOfTap[i]] || len(frames) > 0
		}
		return out
	}
	x.Enough = func(seen tap.Seen) bool { return !slices.Contains(accepted(seen), false) }
	seen, err := c.run(ctx, x)
	if err != nil {
		return err
	}
	for i, ok := range accepted(seen) {
		if way := ways[i]; !ok {
			c.add(problem, "tunnel", way.String(),
				fmt.Sprintf("%s packets arrive from neither the dataIp %s nor the managementIp of %s, so they are dropped", way.kind, way.from.DataIP, way.from.Hostname),
				on(way.from.Hostname, "ip route get %s; make its source address the node's dataIp, and let no NAT change it", way.to.DataIP))
		}
	}
	return nil
}

func (x crossing) String() string { return "from " + x.from.Hostname + " to " + x.to.Hostname }

func some(list []string) string {
	const most = 4
	if len(list) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(list[:most], ", "), len(list)-most)
	}
	return strings.Join(list, ", ")
}

func probeLength(n *model.Network) int { return min(max(int(n.MTU), shortest), longest) }

func (c *checker) tunnelPort(n *model.Node, kind model.NetworkType) *model.SwitchPort {
	return c.DB.SwitchPort(n.TunnelDPID(), strings.ToLower(string(kind)))
}

func (c *checker) crossings() (out []crossing) {
	lengths := map[model.NetworkType][]int{}
	for n := range c.DB.Networks() {
		if _, ok := tunnelKinds[n.Type]; ok {
			lengths[n.Type] = append(lengths[n.Type], shortest, probeLength(n))
		}
	}
	for kind, list := range lengths {
		for _, mtu := range usualMTUs {
			list = append(list, min(mtu, slices.Max(list)))
		}
		slices.Sort(list)
		list = slices.Compact(list)
		ring := slices.DeleteFunc(slices.Collect(c.DB.Nodes()), func(n *model.Node) bool {
			return !n.DataIP.Is4() || !c.controls(n.TunnelDPID()) || c.tunnelPort(n, kind) == nil
		})
		for i, from := range ring {
			for _, length := range list {
				if to := ring[(i+1)%len(ring)]; to != from {
					out = append(out, crossing{kind, from, to, length})
				}
			}
		}
	}
	return out
}
