package check

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/southbound/flow"
	"kvnet/southbound/tap"
	"kvnet/southbound/trace"
)

// tunnelKinds are the types of tunnels that are checked.
var tunnelKinds = []model.NetworkType{model.NetworkVXLAN, model.NetworkGENEVE, model.NetworkGRE}

// overhead returns the bytes that a tunnel adds to a VM's packet.
func (c *checker) overhead(kind model.NetworkType) int {
	return int(kind.TunnelOverhead(c.DB.TunnelFamily()))
}

// outer says what firewalls see of a tunnel.
func (c *checker) outer(kind model.NetworkType) string {
	if kind == model.NetworkGRE {
		return "IP protocol 47"
	}
	port := c.TunnelPorts.OrStored(c.DB.Policy()).Of(strings.ToLower(string(kind)))
	if e := c.DB.Policy().TunnelEncryption(); e.Step >= model.EncryptionSend {
		return fmt.Sprintf("UDP port %d inside WireGuard's UDP port %d", port, e.Port)
	}
	return fmt.Sprint("UDP port ", port)
}

// Lengths of test packets, from their IP header on.
const (
	headersLen = 28
	shortest   = 68
	longest    = 9216
)

// maxMesh is the largest number of nodes that all probe each other. A short ring cannot tell two faults apart.
const maxMesh = 6

// usualMTUs are tried too, so that a finding can say what fits.
var usualMTUs = []int{1280, 1350, 1400, 1450, 1500}

// crossing is a test packet from one node to another.
type crossing struct {
	kind     model.NetworkType
	from, to *model.Node
	length   int
}

// tunnels sends packets through each type of tunnel that is in use: a short one, and one with the MTU
// of each network. More than maxMesh nodes form a ring, so the work grows with their number and not with its square.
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
	results, open := map[probeType]map[path]bool{}, false
	for i, x := range crossings { // the shortest packet of each path comes first
		arrived, t := len(seen[i]) > 0, probeType{x.kind, x.length}
		if x.length == shortest {
			if open = arrived; open {
				working = append(working, x)
			}
		} else if !open {
			continue
		}
		if results[t] == nil {
			results[t] = map[path]bool{}
		}
		results[t][path{x.from.Hostname, x.to.Hostname}] = arrived
	}
	networks := map[probeType][]string{}
	for n := range c.DB.Networks() {
		short := probeType{n.Type, shortest}
		full := probeType{n.Type, probeLength(n)}
		networks[short] = append(networks[short], n.ID)
		networks[full] = append(networks[full], nameForMTU(n))
	}
	c.blockedTunnels(results, networks)
	c.narrowTunnels(results, networks)
	return c.tunnelSources(ctx, working)
}

// probeType is a tunnel type and a packet length.
type probeType struct {
	kind   model.NetworkType
	length int
}

// blockedTunnels reports where even the shortest packets are lost.
func (c *checker) blockedTunnels(results map[probeType]map[path]bool, networks map[probeType][]string) {
	losses := map[location]loss{}
	for _, kind := range tunnelKinds {
		t := probeType{kind, shortest}
		for at, paths := range locate(results[t]) {
			losses[at] = losses[at].with(paths, fmt.Sprintf("%s (%s)", kind, c.outer(kind)), networks[t]...)
		}
	}
	remedy := "if these nodes cannot ping each other's dataIp, check it, their links (ip -br link) and their routes; if they can, allow the tunnels in the firewalls (nft list ruleset)"
	if c.DB.Policy().TunnelEncryption().Step >= model.EncryptionSend {
		remedy = "if ip rule shows another program's rule before those for table 8186, give it a number above 8; otherwise " + remedy
	}
	for at, l := range losses {
		f := c.addLoss("tunnel", at, l, fmt.Sprintf("%s is blocked %s", some(sortedSet(l.packets)), l.where()),
			remedy+c.firewallCommands(at.nodes(l.paths)))
		for _, node := range at.nodes(l.paths) {
			f.establishes(faultTunnels.on(node)).causedBy(faultTunnelSource.on(node), faultTunnelPort.on(node), faultEncryption.on(node))
		}
	}
}

// narrowTunnels reports where packets of a network's MTU are lost.
func (c *checker) narrowTunnels(results map[probeType]map[path]bool, networks map[probeType][]string) {
	losses, needed, fitting := map[location]loss{}, map[location]int{}, map[location]int{}
	for t, ids := range networks {
		if t.length == shortest {
			continue
		}
		for at, paths := range locate(results[t]) {
			fits := shortest
			for _, mtu := range usualMTUs {
				if mtu < t.length && !slices.ContainsFunc(paths, func(p path) bool { return !results[probeType{t.kind, mtu}][p] }) {
					fits = mtu
				}
			}
			losses[at] = losses[at].with(paths, fmt.Sprint(t.length), ids...)
			needed[at], fitting[at] = max(needed[at], c.onUnderlay(t)), min(cmp.Or(fitting[at], fits), fits)
		}
	}
	for at, l := range losses {
		f := c.addLoss("mtu", at, l,
			fmt.Sprintf("the underlay MTU is too small: packets of %s bytes are lost in the tunnels %s; %d bytes pass", some(sortedSet(l.packets)), l.where(), fitting[at]),
			fmt.Sprintf("ip link set INTERFACE mtu %d, for the interfaces with the nodes' dataIp and all links between them; or lower the networks' mtu", needed[at]))
		for _, node := range at.nodes(l.paths) {
			f.causedBy(faultMTU.on(node))
		}
	}
}

// onUnderlay returns the length of a packet between the nodes.
func (c *checker) onUnderlay(t probeType) int {
	length := t.length + c.overhead(t.kind)
	if c.DB.Policy().TunnelEncryption().Step >= model.EncryptionSend {
		return defaults.EncryptedLength(length, c.DB.TunnelFamily())
	}
	return length
}

// tunnelProbe returns a test packet for a MAC, and the tap that sees it arrive.
func (c *checker) tunnelProbe(way crossing, mac model.MAC) (tap.Probe, flow.Rule, error) {
	nobody := netip.IPv4Unspecified()
	frame, err := tap.Frame(trace.Packet{EthSrc: probeMAC(0), EthDst: mac, Protocol: flow.ProtoUDP, Src: nobody, Dst: nobody}, make([]byte, way.length-headersLen))
	// No network has the segment id 0, so no VM gets the packet.
	probe := tap.Probe{Switch: way.from.TunnelDPID(), Frame: frame, Actions: []flow.Action{
		flow.SetTunnelDst(way.to.DataIP), flow.Output{Port: flow.NumberedPort(c.tunnelPort(way.from, way.kind).Number)},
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
		for _, ip := range c.DB.TunnelSources(way.from) {
			arrival.Match.TunSrc = flow.Host(ip)
			x.Taps, wayOfTap = append(x.Taps, arrival), append(wayOfTap, i)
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
			node := way.from.Hostname
			c.addFor(problem, "tunnel", nodeRef(node),
				fmt.Sprintf("its tunnel packets come from neither its dataIp %s nor its managementIp, so other nodes drop them", way.from.DataIP),
				on(node, "ip route get PEER; make the source address the node's dataIp, as kvnet agent does, and exempt it from NAT")).
				establishes(faultTunnelSource.on(node), faultTunnels.on(node)).affects("the tunnel to " + way.to.Hostname)
		}
	}
	return nil
}

func probeLength(n *model.Network) int { return min(max(int(n.TaggedMTU()), shortest), longest) }

func (c *checker) tunnelPort(n *model.Node, kind model.NetworkType) *model.SwitchPort {
	return c.DB.SwitchPort(n.TunnelDPID(), strings.ToLower(string(kind)))
}

func (c *checker) crossings() (out []crossing) {
	lengths := map[model.NetworkType][]int{}
	for n := range c.DB.Networks() {
		if slices.Contains(tunnelKinds, n.Type) {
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
			return !c.DB.HasTunnels(n) || !c.controls(n.TunnelDPID()) || c.tunnelPort(n, kind) == nil
		})
		peers := 1
		if len(ring) <= maxMesh {
			peers = len(ring) - 1
		}
		for i, from := range ring {
			for step := range peers {
				for _, length := range list {
					out = append(out, crossing{kind, from, ring[(i+step+1)%len(ring)], length})
				}
			}
		}
	}
	return out
}
