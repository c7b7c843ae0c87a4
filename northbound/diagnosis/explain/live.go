package explain

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/diagnosis/guest"
	"kvnet/southbound/flow"
	"kvnet/southbound/tap"
	"kvnet/southbound/trace"
)

// liveWait is how long a real packet and its answer may take.
const liveWait = 3 * time.Second

// live traces a packet through the rules that the switches hold, and then sends it.
func (f *fabric) live(wanted []exchange) api.Trace {
	h := f.held()
	all := h.exchanges(wanted[0][0].sender, wanted[0][0].packet)
	differences := h.differences(wanted, all)
	w, seen, err := h.try(all)
	if err != nil {
		out := h.report(all, worst(all))
		out.Works, out.Live = false, append(differences, fmt.Sprintf("No real packet was sent: %v.", err))
		return out
	}
	out := h.report(all, w.exchange)
	text, works := w.verdict(seen)
	from := w.exchange[0].sender
	for i, l := range w.exchange {
		if i > 0 && works {
			break // the receiver has responded
		}
		mismatch, silence := f.testGuest(l)
		if mismatch != "" {
			// That replaces the guesses about a missing reply.
			text = append(slices.DeleteFunc(text, func(line string) bool { return i == 0 && len(w.exchange) > 1 && line == w.silence() }), mismatch+".")
			works = false
			break
		}
		if silence != "" {
			text, works = append(text, silence+". Check that it is running and has this address."), false
		}
	}
	if !works && f.egressRouter(w.exchange) != nil {
		text = append(text, "The router's host also filters the node egress, and blocks all its own addresses: see docs/reference/node-egress.md.")
	}
	out.Works, out.Live = out.Works && works, append(differences, text...)
	if from.port != nil {
		out.Live = append(out.Live, fmt.Sprintf("The packet was injected on behalf of %s, so the guest's routes and firewall were not tested.", from))
	}
	if len(all) > 1 {
		out.Live = append(out.Live, "The real packet went to one member. Repeat the trace to test the others.")
	}
	return out
}

// guestWait covers the second after which a guest repeats its ARP request.
const guestWait = 1500 * time.Millisecond

// testGuest says why the sender of a packet, if that is a VM, does not respond for its address: it uses another, or is silent.
func (f *fabric) testGuest(l leg) (mismatch, silence string) {
	if l.sender.port == nil {
		return "", ""
	}
	x := tap.Experiment{Wait: guestWait}
	t, ok := guest.Add(&x, f.DB.View, l.sender.port, model.FamilyOf(l.packet.Src))
	if !ok {
		return "", ""
	}
	x.Enough = t.Responds
	seen, err := f.Taps.Run(f.ctx, x)
	if err != nil {
		return "", fmt.Sprintf("%s was not tested: %v", l.sender, err)
	}
	if t.Responds(seen) {
		return "", ""
	}
	return t.Mismatch(seen), t.Silence()
}

// watch is an exchange with the places where its packets have to be seen.
type watch struct {
	exchange
	posts []post
}

// post is the entry of a packet into a bridge.
type post struct {
	taps   []int // one of them has to see the packet
	answer bool
	bridge *trace.Bridge
	hop    string // by which the packet comes; empty: from its sender
	// errorTaps see the ICMP errors that the receiver of the request sends in place of a reply.
	errorTaps []int
}

// frame returns a frame that a post has seen, or nil.
func (p post) frame(seen tap.Seen) []byte {
	for _, i := range p.taps {
		if len(seen[i]) > 0 {
			return seen[i][0]
		}
	}
	return nil
}

// missed returns the index of the first post that has not seen its packet, or -1.
func (w watch) missed(seen tap.Seen) int {
	return slices.IndexFunc(w.posts, func(p post) bool { return p.frame(seen) == nil })
}

// try sends the packet, and returns the exchange that it has followed farthest.
func (f *fabric) try(all []exchange) (watch, tap.Seen, error) {
	probe, err := f.probeOf(all[0][0])
	if err != nil {
		return watch{}, nil, err
	}
	x := tap.Experiment{Probes: []tap.Probe{probe}, Wait: liveWait, SwitchName: func(d model.DPID) string { return bridgeName(f.bridges[d]) }}
	var watches []watch
	for _, e := range all {
		w, err := f.watch(e, &x)
		if err != nil {
			return watch{}, nil, err
		}
		watches = append(watches, w)
	}
	// A short way may be the beginning of a longer one, by another member.
	x.Enough = func(seen tap.Seen) bool {
		return slices.ContainsFunc(watches, func(w watch) bool {
			return w.refusal(seen) != "" || w.missed(seen) < 0 && (w.works() || len(watches) == 1)
		})
	}
	seen, err := f.Taps.Run(f.ctx, x)
	if err != nil {
		return watch{}, nil, err
	}
	passed := func(w watch) int {
		if i := w.missed(seen); i >= 0 && w.refusal(seen) == "" {
			return i
		}
		return len(w.posts)
	}
	return slices.MaxFunc(watches, func(a, b watch) int { return cmp.Compare(passed(a), passed(b)) }), seen, nil
}

// probeOf returns the probe that puts a packet into its first bridge, as if its sender had sent it.
func (f *fabric) probeOf(l leg) (tap.Probe, error) {
	if l.stuck != "" {
		return tap.Probe{}, errors.New("it would not reach any bridge")
	}
	first := l.path.Steps[0]
	switch {
	case l.sender.remote != nil:
		return tap.Probe{}, errors.New("kvnet cannot send as a VTEP; a live trace from the VM tests both directions")
	case first.Packet.EthSrc == strangerMAC || first.Packet.EthDst == strangerMAC:
		return tap.Probe{}, errors.New("kvnet does not know the MAC of the host in the physical network")
	case first.In.Number == 0 && first.In.Tag != 0:
		return tap.Probe{}, fmt.Errorf("kvnet does not know the interface of %s, which adds the VLAN tag", l.sender)
	case l.sender.port != nil && f.plugOf(l.sender.port).guessed:
		return tap.Probe{}, fmt.Errorf("kvnet does not know the interface of %s, and the switches would learn a wrong one from the packet", l.sender)
	}
	frame, err := tap.Frame(first.Packet, nil)
	probe := tap.Probe{Switch: first.Bridge.DPID, InPort: first.In.Number, Actions: []flow.Action{flow.Output{Port: flow.Table}}, Frame: frame}
	if first.Bridge.Name == model.BridgeGateway { // only a packet from a real port can recirculate in the node's other bridges
		probe.InPort = flow.Local.Number
		probe.Actions = slices.Insert(probe.Actions, 0, flow.Action(flow.Load{Field: flow.FieldInPort, Value: uint64(first.In.Number)}))
	}
	return probe, err
}

// watch adds the taps for an exchange to an experiment.
func (f *fabric) watch(e exchange, x *tap.Experiment) (watch, error) {
	w := watch{exchange: e}
	for i, l := range e {
		for j, s := range l.path.Steps {
			p := post{answer: i > 0, bridge: s.Bridge}
			if j > 0 {
				hop := l.path.Steps[j-1].Hop
				if hop == nil {
					continue
				}
				p.hop = hop.Text
			}
			if why := diagnosis.Uncontrolled(f.DB.Switch(s.Bridge.DPID)); why != "" {
				return w, fmt.Errorf("%s: %s", bridgeName(s.Bridge), why)
			}
			taps := []flow.Rule{tapOf(s)}
			for _, before := range beforeNAT(l.path.Steps[:j]) {
				s.Packet.Src, s.Packet.SrcPort, s.Packet.Dst, s.Packet.DstPort = before.Src, before.SrcPort, before.Dst, before.DstPort
				taps = append(taps, tapOf(s))
			}
			if j == 0 && l.sender.port != nil {
				for _, other := range f.plugOf(l.sender.port).others {
					s.In, s.Rule = other, s.Bridge.First(other, s.Packet)
					taps = append(taps, tapOf(s))
				}
			}
			p.taps = addTaps(x, taps)
			if p.answer && j == 0 {
				p.errorTaps = addTaps(x, f.errorTaps(l))
			}
			w.posts = append(w.posts, p)
		}
	}
	return w, nil
}

// addTaps adds those taps that an experiment lacks, and returns the indexes of all.
func addTaps(x *tap.Experiment, taps []flow.Rule) (indexes []int) {
	for _, t := range taps {
		at := slices.IndexFunc(x.Taps, func(o flow.Rule) bool { return o.Switch == t.Switch && o.Match == t.Match })
		if at < 0 {
			at, x.Taps = len(x.Taps), append(x.Taps, t)
		}
		indexes = append(indexes, at)
	}
	return indexes
}

// beforeNAT returns the packets that the last bridge of some steps has translated without a recirculation. Behind a
// patch port, rules still match their old addresses and ports.
func beforeNAT(steps []trace.Step) (packets []trace.Packet) {
	translates := func(a flow.Action) bool {
		ct, ok := a.(flow.CT)
		return ok && ct.Table == 0 && ct.NAT.Kind != flow.NATNone
	}
	for _, s := range slices.Backward(steps) {
		if s.Bridge != steps[len(steps)-1].Bridge {
			break
		}
		if s.Rule != nil && slices.ContainsFunc(s.Rule.Actions, translates) {
			packets = append(packets, withWrittenSource(s.Packet, s.Rule.Actions))
		}
	}
	return packets
}

// withWrittenSource gives a packet the source address that one of some actions writes. Unlike that of NAT, rules see it.
func withWrittenSource(p trace.Packet, actions []flow.Action) trace.Packet {
	for _, a := range actions {
		if set, ok := a.(flow.SetIP); ok && (set.Field == flow.FieldIPSrc || set.Field == flow.FieldIPv6Src) {
			p.Src = set.IP
		}
	}
	return p
}

// tapOf returns the tap for the first step in a bridge. It is the rule of that step, narrowed to the
// packet, so that the packet fares as without it.
func tapOf(s trace.Step) flow.Rule {
	var t flow.Rule
	if s.Rule != nil {
		t = numbered(s.Bridge, s.Rule.Rule)
	}
	t.Switch = s.Bridge.DPID
	m, p := &t.Match, s.Packet
	m.InPort, m.EthType, m.IPProto, m.IPSrc, m.IPDst = flow.NumberedPort(s.In.Number), p.EthType(), p.Protocol, flow.Host(p.Src), flow.Host(p.Dst)
	if m.VLAN = flow.NoVLAN; p.VLAN != 0 {
		m.VLAN = flow.VLANID(p.VLAN)
	}
	if !s.In.MAC.IsZero() {
		m.EthSrc = p.EthSrc
	}
	if p.IsICMP() {
		m.ICMPType = flow.Uint8(p.ICMPType)
	} else {
		m.TPSrc, m.TPDst = flow.ExactPort(p.SrcPort), flow.ExactPort(p.DstPort)
	}
	return t
}

// verdict says how far the real packet and its answer have come.
func (w watch) verdict(seen tap.Seen) (text []string, works bool) {
	works = true
	for i, p := range w.posts {
		what := "packet"
		if p.answer {
			what = "reply"
		}
		switch first := p.answer && p.hop == ""; {
		case p.frame(seen) == nil && first:
			return append(text, cmp.Or(w.refusal(seen), w.silence())), false
		case p.frame(seen) == nil && i == 0:
			return []string{fmt.Sprintf("The real packet was NOT seen at %s, where it was injected.", bridgeName(p.bridge))}, false
		case p.frame(seen) == nil && p.bridge == w.posts[i-1].bridge:
			return append(text, fmt.Sprintf("The real %s left %s, but the upstream router did NOT send it back.", what, bridgeName(p.bridge))), false
		case p.frame(seen) == nil:
			return append(text, fmt.Sprintf("The real %s was NOT seen at %s. It was lost after %s, where it %s.", what, bridgeName(p.bridge), bridgeName(w.posts[i-1].bridge), p.hop)), false
		case first && isReset(p.frame(seen)):
			text, works = append(text, fmt.Sprintf("The real reply is a TCP reset: nothing listens at %s (%s).", w.exchange[1].packet.Source(), w.exchange[1].sender)), false
		}
		text = append(text, fmt.Sprintf("The real %s was seen at %s.", what, bridgeName(p.bridge)))
	}
	return text, works
}

// silence says what it may mean that no answer has come.
func (w watch) silence() string {
	answer := w.exchange[1]
	text := fmt.Sprintf("NO reply came from %s (%s). ", answer.packet.Source(), answer.sender)
	if answer.sender.port != nil {
		text += "Check that the " + answer.sender.port.WorkloadKind() + " is running, has this address and a route back, and that its firewall allows the packet."
	} else {
		text += fmt.Sprintf("Check that the next hop has MAC %s, is in the same VLAN and has a route back, and that the server is running.", w.exchange[0].path.Packet.EthDst)
	}
	if answer.packet.Protocol == flow.ProtoUDP {
		text += " Many UDP servers do not reply to an empty datagram."
	}
	return text
}

func isReset(frame []byte) bool {
	tcp, ok := gopacket.NewPacket(frame, layers.LayerTypeEthernet, gopacket.Lazy).Layer(layers.LayerTypeTCP).(*layers.TCP)
	return ok && tcp.RST
}
