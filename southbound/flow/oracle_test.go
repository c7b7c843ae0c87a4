package flow

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"kvnet/internal/test/testenv"

	"pgregory.net/rapid"
)

// ofctl runs ovs-ofctl for OpenFlow 1.3. It needs no running switch.
func ofctl(t *testing.T, args ...string) (string, error) {
	t.Helper()
	testenv.NeedPrograms(t, "ovs-ofctl")
	out, err := exec.Command("ovs-ofctl", append([]string{"-O", "OpenFlow13"}, args...)...).CombinedOutput()
	return string(out), err
}

// parseFlows gives lines to ovs-ofctl and returns what it makes of them, in the
// form of Rule.String.
func parseFlows(t *testing.T, lines []string) []string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "flows")
	if err := os.WriteFile(file, []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := ofctl(t, "parse-flows", file)
	if err != nil {
		t.Fatalf("ovs-ofctl refuses the rules: %v\n%s", err, out)
	}
	var got []string
	for line := range strings.Lines(out) {
		if _, after, ok := strings.Cut(strings.TrimSpace(line), ": ADD "); ok {
			got = append(got, canonicalOVS(after))
		}
	}
	return got
}

// canonicalOVS brings a flow-mod as ovs-ofctl prints it into the form of
// Rule.String: table and priority are always there, commas instead of blanks.
func canonicalOVS(s string) string {
	table, priority := "0", "32768"
	if after, ok := strings.CutPrefix(s, "table:"); ok {
		table, s, _ = strings.Cut(after, " ")
	}
	if after, ok := strings.CutPrefix(s, "priority="); ok {
		i := strings.IndexAny(after, ", ")
		priority, s = after[:i], after[i+1:]
	}
	match, actions, _ := strings.Cut(" "+s, " actions=")
	match = strings.TrimSpace(match)
	if match != "" {
		match = "," + match
	}
	return fmt.Sprintf("table=%s,priority=%s%s,actions=%s", table, priority, match, actions)
}

func TestTextOfValidRulesIsAsOvsOfctlPrintsIt(t *testing.T) {
	t.Parallel()
	var want []string
	gen := rapid.Custom(func(t *rapid.T) Rule { return drawRule(t, false) })
	for i := range 1000 {
		r := gen.Example(i)
		if err := r.Validate(); err != nil {
			t.Fatal(err)
		}
		want = append(want, r.String())
	}
	for _, text := range canonical {
		if !strings.Contains(text, `output:"`) {
			want = append(want, text)
		}
	}
	compare(t, parseFlows(t, want), want)
}

func compare(t *testing.T, got, want []string) {
	t.Helper()
	if len(got) != len(want) {
		t.Fatalf("ovs-ofctl printed %d rules of %d", len(got), len(want))
	}
	for i := range want {
		if got[i] != want[i] {
			t.Errorf("kvnet     %s\novs-ofctl %s", want[i], got[i])
		}
	}
}

func TestTextOfGroupsIsReadByOvsOfctl(t *testing.T) {
	t.Parallel()
	gen := rapid.Custom(func(t *rapid.T) Group { return drawGroup(t, false) })
	for i := range 30 {
		g := gen.Example(i)
		for j := range g.Buckets {
			if g.Type == GroupSelect {
				g.Buckets[j].Weight = uint16(j + 2)
			}
		}
		out, err := ofctl(t, "parse-group", g.String())
		if err != nil {
			t.Fatalf("ovs-ofctl refuses %s: %v\n%s", g, err, out)
		}
		if _, got, _ := strings.Cut(strings.TrimSpace(out), " ADD "); got != g.String() {
			t.Errorf("kvnet     %s\novs-ofctl %s", g, got)
		}
	}
}

// refused are rules that fail Validate; what ovs-ofctl says of them is in ofctl.
var refused = []struct {
	name, text string
	ofctl      bool // ovs-ofctl refuses it too
}{
	{"IP address without IP", `table=1,priority=1,nw_dst=1.2.3.4,actions=drop`, false},
	{"transport port without protocol", `table=1,priority=1,ip,tp_dst=80,actions=drop`, false},
	{"ICMP type of TCP", `table=1,priority=1,tcp,icmp_type=8,actions=drop`, false},
	{"port of a later fragment", `table=1,priority=1,udp,nw_frag=later,tp_dst=53,actions=drop`, true},
	{"load of an ICMP type of a later fragment", `table=1,priority=1,icmp,nw_frag=later,actions=load:0->NXM_OF_ICMP_TYPE[]`, false},
	{"fragment of ARP", `table=1,priority=1,arp,nw_frag=yes,actions=drop`, false},
	{"TCP flags of UDP", `table=1,priority=1,udp,tcp_flags=+syn,actions=drop`, false},
	{"ARP operation of IP", `table=1,priority=1,ip,arp_op=1,actions=drop`, false},
	{"write of an IP address without IP", `table=1,priority=1,actions=set_field:1.2.3.4->ip_dst`, true},
	{"write of an ARP field of IP", `table=1,priority=1,ip,actions=set_field:1->arp_op`, true},
	{"load of an ICMP type of any IP", `table=1,priority=1,ip,actions=load:0->NXM_OF_ICMP_TYPE[]`, true},
	{"move of an ARP field of IP", `table=1,priority=1,ip,actions=move:NXM_NX_ARP_SHA[]->NXM_NX_ARP_THA[]`, true},
	{"move into a field of the connection", `table=1,priority=1,ct_state=+trk-inv,ip,actions=move:NXM_NX_REG0[0..15]->NXM_NX_CT_TP_SRC[]`, true},
	{"move of a port of any IP", `table=1,priority=1,ip,actions=move:NXM_OF_TCP_SRC[]->NXM_NX_REG0[0..15]`, true},
	{"write of a port of UDP into TCP", `table=1,priority=1,tcp,actions=set_field:5->udp_dst`, true},
	{"port of an unknown connection", `table=1,priority=1,tcp,actions=move:NXM_NX_CT_TP_SRC[]->NXM_NX_REG0[0..15]`, true},
	{"removal of no tag", `table=1,priority=1,ip,actions=pop_vlan`, true},
	{"VLAN id without tag", `table=1,priority=1,ip,actions=set_field:4100->vlan_vid`, true},
	{"connection tracking of ARP", `table=1,priority=1,arp,actions=ct(commit)`, true},
	{"commit of an invalid packet", `table=1,priority=1,ct_state=+inv,ip,actions=ct(commit)`, true},
	{"mark without commit", `table=1,priority=1,ip,actions=ct(exec(move:NXM_NX_REG0[]->NXM_NX_CT_MARK[]))`, true},
	{"mark from an address", `table=1,priority=1,ip,actions=ct(commit,exec(move:NXM_OF_IP_SRC[]->NXM_NX_CT_MARK[]))`, false},
	{"mark outside of ct", `table=1,priority=1,ip,actions=move:NXM_NX_REG0[]->NXM_NX_CT_MARK[]`, true},
	{"move of a VLAN priority", `table=1,priority=1,actions=move:NXM_OF_VLAN_TCI[1..12]->NXM_NX_REG0[0..11]`, false},
	{"move into the VLAN tag", `table=1,priority=1,actions=move:NXM_NX_REG0[0..11]->NXM_OF_VLAN_TCI[0..11]`, false},
	{"NAT without commit", `table=1,priority=1,ip,actions=ct(nat(src=1.2.3.4))`, true},
	{"NAT range from high to low", `table=1,priority=1,ip,actions=ct(commit,nat(src=1.2.3.9-1.2.3.4))`, true},
	{"NAT ports from high to low", `table=1,priority=1,ip,actions=ct(commit,nat(src=1.2.3.4:9-8))`, true},
	{"going on in the same table", `table=1,priority=1,actions=goto_table:1`, true},
	{"going on in an earlier table", `table=9,priority=1,actions=goto_table:1`, true},
	{"packets from NORMAL", `table=1,priority=1,in_port=NORMAL,actions=drop`, false},
	{"reserved group", `table=1,priority=1,actions=group:4294967295`, false},
	{"clone of a wrong action", `table=1,priority=1,arp,actions=clone(set_field:1.2.3.4->ip_dst)`, true},
	{"conjunction of a clone", `table=1,priority=1,actions=clone(conjunction(1,1/2))`, false},
	{"meter after another action", `table=1,priority=1,actions=output:1,meter:1`, true},
	{"meter within a clone", `table=1,priority=1,actions=clone(meter:1)`, false},
	{"meter 0", `table=1,priority=1,actions=meter:0`, false},
	{"resubmission to table 255", `table=1,priority=1,actions=resubmit(,255)`, false},
	{"table 255", `table=255,priority=1,actions=drop`, false},
}

func TestValidateRefusesWhatASwitchRefuses(t *testing.T) {
	t.Parallel()
	for _, c := range refused {
		r, err := ParseRule(c.text)
		if err != nil {
			t.Errorf("%s: %v", c.name, err)
			continue
		}
		if err := r.Validate(); err == nil {
			t.Errorf("%s: Validate accepts %s", c.name, c.text)
		}
		if c.ofctl {
			if out, err := ofctl(t, "parse-flow", c.text); err == nil && !strings.Contains(out, "decode error") && strings.Contains(out, " ADD ") {
				t.Errorf("%s: ovs-ofctl accepts %s:\n%s", c.name, c.text, out)
			}
		}
	}
}

func TestValidateRefusesValuesThatNoTextCanHave(t *testing.T) {
	t.Parallel()
	ip := Match{EthType: EthTypeIPv4}
	for name, r := range map[string]Rule{
		"bits outside of a mask":   {Match: Match{Metadata: Masked64{5, 4}}},
		"unknown kind of fragment": {Match: Match{EthType: EthTypeIPv4, Fragment: 5}},
		"unknown TCP flag":         {Match: Match{EthType: EthTypeIPv4, IPProto: ProtoTCP, TCPFlags: Masked16{0, 0x1000}}},
		"TCP flag beside a mask":   {Match: Match{EthType: EthTypeIPv4, IPProto: ProtoTCP, TCPFlags: Masked16{TCPSyn, TCPAck}}},
		"absent field with value":  {Match: Match{TunID: OptUint64{Value: 5}}},
		"VLAN of no form":          {Match: Match{VLAN: 100}},
		"port with name and no.":   {Match: Match{InPort: Port{"x", 1}}},
		"reserved port number":     {Match: Match{InPort: NumberedPort(0xffffff07)}},
		"output to no port":        {Actions: []Action{Output{}}},
		"length without need":      {Actions: []Action{Output{Port: Normal, MaxLen: 5}}},
		"clone of nothing":         {Actions: []Action{Clone{}}},
		"clone with a gap":         {Actions: []Action{Clone{0: Resubmit{1}, 2: Resubmit{1}}}},
		"learning without cookie":  {Actions: []Action{LearnPort{Table: 9}}},
		"learning as ONOS":         {Actions: []Action{LearnPort{Table: 9, Cookie: 1 << 48}}},
		"neighbour without ARP":    {Match: ip, Actions: []Action{LearnNeighbour{Cookie: 1, FromARP: true}}},
		"neighbour without IP":     {Actions: []Action{LearnNeighbour{Cookie: 1}}},
		"neighbour without cookie": {Match: ip, Actions: []Action{LearnNeighbour{}}},
		"TTL without IP":           {Match: Match{IPTTL: Uint8(1)}},
		"dec_ttl without IP":       {Actions: []Action{DecTTL{}}},
		"length into an address":   {Match: ip, Actions: []Action{CheckLength{1500, FieldIPDst}}},
		"resubmit from no port":    {Actions: []Action{ResubmitFrom{}}},
		"resubmit from IN_PORT":    {Actions: []Action{ResubmitFrom{Port: InPort}}},
		"resubmit from 17 bits":    {Actions: []Action{ResubmitFrom{Port: NumberedPort(1 << 16)}}},
		"helper without commit":    {Match: Match{EthType: EthTypeIPv4, IPProto: ProtoTCP}, Actions: []Action{CT{Helper: HelperFTP}}},
		"TFTP over TCP":            {Match: Match{EthType: EthTypeIPv4, IPProto: ProtoTCP}, Actions: []Action{CT{Commit: true, Helper: HelperTFTP}}},
		"unknown helper":           {Match: ip, Actions: []Action{CT{Commit: true, Helper: "sip"}}},
		"missing action":           {Actions: []Action{nil}},
		"missing address":          {Match: ip, Actions: []Action{SetIP{Field: FieldIPDst}}},
		"wrong form of a field":    {Match: ip, Actions: []Action{SetUint{FieldIPDst, 5}}},
		"load of a set field":      {Match: ip, Actions: []Action{Load{FieldTunID, 5}}},
		"register beside a mask":   {Match: Match{Registers: Register(0, 1).And(1, 2, 1)}},
		"move between sizes":       {Actions: []Action{Move{From: FieldEthSrc, To: FieldReg0}}},
		"move beyond the end":      {Actions: []Action{Move{From: FieldReg1, To: FieldReg0, Bits: 8, FromBit: 25}}},
		"whole move with its size": {Actions: []Action{Move{From: FieldReg1, To: FieldReg0, Bits: 32}}},
		"too large value":          {Match: ip, Actions: []Action{Load{FieldIPTTL, 256}}},
		"range of known nat":       {Match: ip, Actions: []Action{CT{NAT: NAT{Kind: NATKnown, PortMin: 1}}}},
		"half a range":             {Match: ip, Actions: []Action{CT{Commit: true, NAT: NAT{Kind: NATSource, PortMin: 1, PortMax: 2}}}},
	} {
		if err := r.Validate(); err == nil {
			t.Errorf("%s: Validate accepts %s", name, r)
		}
	}
	for name, g := range map[string]Group{
		"reserved id":     {ID: 0xffffffff},
		"unknown type":    {ID: 1, Type: 9},
		"weight of all":   {ID: 1, Type: GroupAll, Buckets: []Bucket{{Weight: 1}}},
		"meter":           {ID: 1, Type: GroupAll, Buckets: []Bucket{{Actions: []Action{Meter{ID: 1}}}}},
		"bad bucket":      {ID: 1, Type: GroupSelect, Buckets: []Bucket{{Actions: []Action{Output{}}}}},
		"write of no IP4": {ID: 1, Type: GroupSelect, Buckets: []Bucket{{Actions: []Action{SetIP{Field: FieldIPDst}}}}},
	} {
		if err := g.Validate(); err == nil {
			t.Errorf("%s: Validate accepts %s", name, g)
		}
	}
}
