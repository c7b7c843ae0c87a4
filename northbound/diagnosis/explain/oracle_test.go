package explain

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"kvnet/internal/test/testseed"
	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow/ovstest"
	"kvnet/southbound/trace"
)

const (
	shortStates     = 3 // one for each place of the gateway
	longStates      = 27
	packetsOfAState = 200
)

var states = flag.Int("states", longStates, "how many random states are compared with Open vSwitch without -short")

// In each bridge on its way, a first packet meets the rules that ofproto/trace names, and leaves by the
// same ports with the same headers.
func TestTraceAgreesWithOpenVSwitch(t *testing.T) {
	count := max(*states, shortStates)
	if testing.Short() {
		count = shortStates
	}
	seed := testseed.Get(t)
	o := newOracle(t)
	ends, passes, combined := [...]map[trace.End]int{model.IPv4: {}, model.IPv6: {}}, 0, 0
	peered := 0
	for n := range count {
		c := randomCloud(rand.New(rand.NewPCG(seed, uint64(n))), []string{"w1", "gw", "w2"}[n%3], n%4 == 0)
		c.drawUnderlay(model.Families[n%2])
		f := newFabric(t.Context(), c.sources(t))
		entries := map[*trace.Bridge][]trace.Step{}
		for traced := 0; traced < packetsOfAState; {
			from, p, err := resolve(f.DB, c.query())
			if err != nil {
				continue
			}
			all := f.exchanges(from, p)
			x := pick(c, all...)
			if report := f.report(all, x); strings.HasSuffix(report.Request.End, "no rule forwards it") {
				t.Errorf("state %d: no reason is given: %+v", n, report.Request)
			}
			path := x[0].path
			for i, s := range path.Steps {
				if (i == 0 || path.Steps[i-1].Hop != nil) && s.Packet.ICMPType == p.ICMPType { // a switch may have answered
					entries[s.Bridge] = append(entries[s.Bridge], s)
				}
			}
			if _, peer := f.peersOn(path); peer != nil {
				peered++
			}
			if len(path.Steps) > 0 {
				traced++
				ends[p.Family()][path.End]++
			}
		}
		byName := func(a, b *trace.Bridge) int { return strings.Compare(bridgeName(a), bridgeName(b)) }
		for _, b := range slices.SortedFunc(maps.Keys(entries), byName) {
			list := entries[b]
			o.load(b)
			if b.Name == model.BridgeGateway {
				combined += len(list)
			}
			for i, s := range list {
				o.compare(b, s.In, s.Packet)
				if passes++; i%8 == 0 { // a packet that no well-behaved machine sends
					if other := list[(i+1)%len(list)].Packet; other.Family() == s.Packet.Family() {
						s.Packet.Src = other.Src
					}
					s.Packet.VLAN = uint16(i % 3 / 2 * 101)
					o.compare(b, s.In, s.Packet)
				}
			}
		}
	}
	t.Logf("%d packets passed a bridge %d times; %d meet two rules", count*packetsOfAState, passes, o.ties)
	if combined < count*packetsOfAState/10 {
		t.Errorf("only %d packets passed the routers of a combined node", combined)
	}
	t.Logf("%d packets entered a peering", peered)
	if peered == 0 {
		t.Error("no packet entered a peering")
	}
	for _, family := range model.Families {
		arrived, dropped := ends[family][trace.Arrived], ends[family][trace.Dropped]
		t.Logf("%s: %d arrive, %d are dropped", family, arrived, dropped)
		if least := count * packetsOfAState / 20; arrived < least || dropped < least || o.ties > least*5/6 {
			t.Errorf("the random %s packets end too much alike: %v", family, ends[family])
		}
	}
}

// oracle is a real bridge. Its ports lead to a second bridge that recirculates each packet, because
// ofproto/trace prints the headers of a packet only then.
type oracle struct {
	*ovstest.Switch
	t       *testing.T
	control net.Conn
	replies *json.Decoder
	log     strings.Builder
	ties    int
}

const (
	oraclePorts = 20
	sinkTable   = "199"
)

func newOracle(t *testing.T) *oracle {
	o := &oracle{Switch: ovstest.Start(t), t: t}
	var near, far []string
	for i := 1; i <= oraclePorts; i++ {
		near, far = append(near, fmt.Sprint("p", i)), append(far, fmt.Sprint("q", i))
	}
	o.AddBridge("br", 1, near...)
	o.AddBridge("sink", 2, far...)
	for i := range near {
		o.Connect(near[i], far[i])
	}
	for _, family := range []string{"ip", "ipv6"} {
		o.Ofctl("add-flow", "sink", family+",actions=ct(table="+sinkTable+")")
	}
	combined := model.Node{Type: model.NodeWorker, EnableGateway: true}
	for _, zone := range []uint16{0, 1, 2, combined.GatewayZone(1), combined.GatewayZone(2)} { // a router's meter is numbered after its zone
		o.Ofctl("add-meter", "br", fmt.Sprintf("meter=%d,pktps,band=type=drop,rate=1000", flow.MeterIDMin+uint32(zone)))
	}
	var err error
	if o.control, err = net.Dial("unix", filepath.Join(filepath.Dir(o.Management("br")), "ovs-vswitchd.ctl")); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = o.control.Close() })
	o.replies = json.NewDecoder(o.control)
	return o
}

// load gives the real bridge the rules and the VLANs of b. A rule's cookie is its index with kvnet's mark.
// Without the mark it could equal a learn action's, and the switch would delete the rule as a learned one, or abort.
func (o *oracle) load(b *trace.Bridge) {
	var settings []string
	for i := range b.Ports {
		b.Ports[i].Number = uint32(i + 1)
		tag := "[]"
		if b.Ports[i].Tag != 0 {
			tag = fmt.Sprint(b.Ports[i].Tag)
		}
		settings = append(settings, "--", "set", "port", fmt.Sprint("p", i+1), "tag="+tag)
	}
	o.Vsctl(settings...)
	text := []byte("flow delete\ngroup delete group_id=all\n")
	for _, g := range b.Groups {
		text = fmt.Appendf(text, "group add %s\n", g)
	}
	for i, r := range b.Rules {
		// The ports' meters aren't there, and no traced packet meets one.
		r.Actions = slices.DeleteFunc(slices.Clone(r.Actions), func(a flow.Action) bool {
			m, ok := a.(flow.Meter)
			return ok && m.ID >= flow.MeterIDPorts
		})
		text = fmt.Appendf(text, "flow add cookie=%#x,%s\n", flow.CookieMark|uint64(i), numbered(b, r.Rule))
	}
	file := filepath.Join(filepath.Dir(o.Management("br")), "rules")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		o.t.Fatal(err)
	}
	o.Ofctl("bundle", "br", file)
}

// Follow implements trace.Network for a bridge by itself.
func (*oracle) Follow(*trace.Bridge, trace.Port, trace.Packet) trace.Hop { return trace.Hop{} }

// outcome is what a bridge does with a packet: the rules that it meets, and the packets that leave.
type outcome struct {
	bridge *trace.Bridge
	facts  map[string]bool
	bucket int
}

func (x *outcome) meets(r *trace.Rule) {
	if r.Table == flow.TableDrops { // a trace ends before the counters
		return
	}
	rule := r.Rule
	rule.Match.ConjID = min(rule.Match.ConjID, 1) // of several groups that allow a packet, any may count
	// A link-local source and destination both drop a packet, and both ends track one between two members.
	if rule.Table == flow.TableGwEntry && rule.Priority == flow.PrioritySpoofed || rule.Table == flow.TableForward && rule.Goto == flow.TableRouteMember {
		rule.Match.IPSrc, rule.Match.IPDst = netip.Prefix{}, netip.Prefix{}
	}
	x.facts[rule.String()] = true
}

// leaves notes a packet if the port has its receiver, or may have. Nobody has spoken on the real bridge,
// so it floods.
func (x *outcome) leaves(f fields, from trace.Port) {
	n, _ := strconv.Atoi(f["in_port"])
	own := slices.IndexFunc(x.bridge.Ports, func(p trace.Port) bool { return p.MAC.String() == f["dl_dst"] && (p != from || int(p.Number) == n) })
	if n == own+1 || own < 0 && n <= len(x.bridge.Ports) && x.bridge.Ports[n-1].MAC.IsZero() {
		x.facts[fmt.Sprint([]string{f["in_port"], f["dl_vlan"], f["dl_src"], f["dl_dst"], f["nw_src"], f["nw_dst"], f["tp_src"], f["tp_dst"], f["icmp_type"], f["nw_ttl"], f["pkt_mark"]})] = true
	}
}

func (o *oracle) compare(b *trace.Bridge, in trace.Port, p trace.Packet) {
	in = b.Ports[slices.IndexFunc(b.Ports, func(x trace.Port) bool { return x.Name == in.Name && x.MAC == in.MAC })]
	want, got := outcome{bridge: b, facts: map[string]bool{}}, outcome{bridge: b, facts: map[string]bool{}}
	o.log.Reset()
	o.resume(fieldsOf(p, in), "0", in, &want)
	t := trace.New(o)
	t.Bucket = want.bucket
	for _, path := range t.Trace(b, in, p) {
		for _, s := range path.Steps {
			if s.Tied != nil { // OpenFlow leaves it open
				o.ties++
				return
			}
			if q := s.Packet; !q.IsICMP() && q.Source() == q.Destination() {
				return // SNAT has made it its own reply, and ofproto/trace knows no connections
			}
			if s.Rule != nil {
				got.meets(s.Rule)
			}
		}
		if path.End == trace.Arrived {
			got.leaves(fieldsOf(path.Packet, path.Port), in)
		}
	}
	if !maps.Equal(got.facts, want.facts) {
		list := func(x outcome) string { return strings.Join(slices.Sorted(maps.Keys(x.facts)), "\n") }
		o.t.Fatalf("%s with ports %v:\n%s\n\nbut Open vSwitch:\n%s\n\n%s", bridgeName(b), b.Ports, list(got), list(want), &o.log)
	}
}

var (
	cookieLine = regexp.MustCompile(`(?m)^ *\d+\. .*cookie (0x\w+)`)
	forkLine   = regexp.MustCompile(`(?m)^ *(ct\(.*table=.*)\n(?:.*\n){0,5}?.*will be resumed at table (\d+)`)
	flowLine   = regexp.MustCompile(`(?m)^Flow: (.*)`)
	bucketLine = regexp.MustCompile(`using bucket (\d+)`)
	silentSNAT = regexp.MustCompile(`ct\(commit,zone=\d+,nat\(src=([\da-f.:]+)\)(?:\)|,exec)`)
	silentDNAT = regexp.MustCompile(`ct\(commit,zone=\d+,nat\(dst=\[?([\d.]+|[\da-f:]+)\]?(?::(\d+))?\)\)`)
	natAction  = regexp.MustCompile(`nat\((src|dst)=`)
)

// resume traces a packet from a table on. ofproto/trace knows no connections: it neither fills in their
// fields, nor translates a packet that is not recirculated. So each recirculation is traced by itself, with
// what conntrack says of a first packet.
func (o *oracle) resume(f fields, table string, in trace.Port, x *outcome) {
	first, rest, _ := strings.Cut(o.call("ofproto/trace-packet-out", "br", f.String(), "resubmit(,"+table+")"), "\n=====")
	o.log.WriteString(first)
	for _, m := range cookieLine.FindAllStringSubmatch(first, -1) {
		n, _ := strconv.ParseUint(m[1], 0, 64)
		x.meets(&x.bridge.Rules[n&^flow.CookieMask])
	}
	if m := bucketLine.FindStringSubmatch(first); m != nil {
		x.bucket, _ = strconv.Atoi(m[1])
	}
	rules, _, _ := strings.Cut(first, "\nFinal flow:") // the datapath's actions do not show which ct recirculates
	resumed := flowLine.FindAllStringSubmatch(rest, -1)
	for i, fork := range forkLine.FindAllStringSubmatch(first, -1) {
		next := parseFields(resumed[i][1])
		if m := silentSNAT.FindStringSubmatch(first); m != nil {
			next["nw_src"] = m[1]
		}
		if m := silentDNAT.FindStringSubmatch(rules); m != nil {
			if next["nw_dst"] = m[1]; m[2] != "" {
				next["tp_dst"] = m[2]
			}
		}
		if fork[2] == sinkTable {
			x.leaves(next, in)
			continue
		}
		original := next
		next["ct_state"] = "trk|new"
		if m := natAction.FindStringSubmatch(fork[1]); m != nil && next["nw_"+m[1]] != f["nw_"+m[1]] {
			original, next["ct_state"] = f, "trk|new|"+m[1][:1]+"nat"
		}
		if strings.Contains(fork[1], "force") && strings.Contains(f["ct_state"], "snat") { // it is translated again, to another port
			original, next["ct_state"] = maps.Clone(f), f["ct_state"]
			original["nw_src"], original["tp_src"] = f["ct_nw_src"], f["ct_tp_src"]
		}
		if strings.Contains(fork[1], "CT_MARK") {
			next["ct_mark"] = next["reg2"]
		}
		if fork[2] == fmt.Sprint(flow.TableGwOtherPort) { // no port counts as taken, so the copy finds its connection
			if next["ct_mark"] = f["ct_mark"]; f["tp_src"] != f["ct_tp_src"] { // unless it is a forwarded one
				next["ct_mark"] = "0"
			}
			if strings.Contains(fork[1], ",nat)") { // UDP has no mark yet, and its lookup translates
				if next["ct_mark"] = "0"; f["tp_src"] == f["ct_tp_src"] {
					original = maps.Clone(next)
					next["ct_state"], next["nw_src"] = f["ct_state"], f["nw_src"]
				}
			}
		}
		next["ct_nw_src"], next["ct_nw_dst"], next["ct_nw_proto"] = original["nw_src"], original["nw_dst"], original["nw_proto"]
		next["ct_tp_src"], next["ct_tp_dst"] = original["tp_src"]+original["icmp_type"], original["tp_dst"]+original["icmp_code"]
		o.resume(next, fork[2], in, x)
	}
}

// call does what ovs-appctl does, without a process for each call.
func (o *oracle) call(method string, params ...string) string {
	var reply struct{ Result, Error string }
	_ = o.control.SetDeadline(time.Now().Add(time.Minute))
	err := json.NewEncoder(o.control).Encode(map[string]any{"id": 1, "method": method, "params": params})
	if err == nil {
		err = o.replies.Decode(&reply)
	}
	if err != nil || reply.Error != "" {
		o.t.Fatalf("%s %q: %v %s", method, params, err, reply.Error)
	}
	return reply.Result
}

// fields are those of a packet, as ofproto/trace prints them. IPv6 addresses go by the names of IPv4's.
type fields map[string]string

var (
	protocolNames   = map[string]string{"1": "icmp", "6": "tcp", "17": "udp", "58": "icmp"}
	protocolNumbers = map[string]string{"icmp": "1", "tcp": "6", "udp": "17", "icmp6": "58", "tcp6": "6", "udp6": "17"}
	ipv6Names       = strings.NewReplacer("nw_src", "ipv6_src", "nw_dst", "ipv6_dst", "icmp_", "icmpv6_")
)

func fieldsOf(p trace.Packet, in trace.Port) fields {
	text := fmt.Sprintf("dp_hash=%d,tun_id=%d,in_port=%d,dl_src=%s,dl_dst=%s,nw_src=%s,nw_dst=%s,nw_ttl=%d,", p.SrcPort+1, p.TunID, in.Number, p.EthSrc, p.EthDst, p.Src, p.Dst, p.TTL)
	if p.TunSrc.Is4() {
		text += fmt.Sprintf("tun_src=%s,tun_dst=192.0.2.200,", p.TunSrc)
	} else if p.TunSrc.Is6() {
		text += fmt.Sprintf("tun_ipv6_src=%s,tun_ipv6_dst=2001:db8:f1::200,", p.TunSrc)
	}
	if p.PktMark != 0 {
		text += fmt.Sprintf("pkt_mark=%#x,", p.PktMark)
	}
	if p.VLAN != 0 {
		text += fmt.Sprintf("dl_vlan=%d,", p.VLAN)
	}
	switch p.Protocol {
	case flow.ProtoICMP, flow.ProtoICMPv6:
		return parseFields(text + fmt.Sprintf("nw_proto=%d,icmp_type=%d,icmp_code=0", p.Protocol, p.ICMPType))
	case flow.ProtoTCP:
		text += fmt.Sprintf("tcp_flags=%d,", p.TCPFlags)
	}
	return parseFields(text + fmt.Sprintf("nw_proto=%d,tp_src=%d,tp_dst=%d", p.Protocol, p.SrcPort, p.DstPort))
}

// ignoredField matches what ofproto/trace prints, but does not need or cannot read.
var ignoredField = regexp.MustCompile(`^(recirc_id|dl_vlan_pcp|vlan_tci|gtpu_|ipv6_label|nd_|tun_(ipv6_...=::$|gbp|erspan|flags|tos|ttl))`)

func parseFields(text string) fields {
	f := fields{}
	for word := range strings.SplitSeq(text, ",") {
		if name, value, ok := strings.Cut(word, "="); ok && !ignoredField.MatchString(word) {
			if end, ok := strings.CutPrefix(name, "ipv6_"); ok {
				name = "nw_" + end
			}
			f[strings.Replace(name, "ct_ipv6_", "ct_nw_", 1)] = value
		}
		if number, ok := protocolNumbers[word]; ok {
			f["nw_proto"] = number
		}
	}
	return f
}

// String writes what other fields depend on first.
func (f fields) String() string {
	protocol := protocolNames[f["nw_proto"]]
	words := []string{protocol}
	for name, value := range f {
		if end, ok := strings.CutPrefix(name, "tp_"); ok {
			name = protocol + "_" + end
		}
		if name == "ct_state" || name == "ct_nw_proto" {
			words = slices.Insert(words, 1, name+"="+value)
		} else if name != "nw_proto" {
			words = append(words, name+"="+value)
		}
	}
	if f["ct_state"] != "" && !strings.HasPrefix(words[1], "ct_state") {
		words[1], words[2] = words[2], words[1]
	}
	if strings.Contains(f["nw_dst"], ":") {
		words[0] += "6"
		return ipv6Names.Replace(strings.Join(words, ","))
	}
	return strings.Join(words, ",")
}
