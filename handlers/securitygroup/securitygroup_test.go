package securitygroup_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"kvnet/handlers/internal/handlertest"
	"kvnet/handlers/securitygroup"
	"kvnet/model"
	"kvnet/southbound/flow"
)

const (
	w1Net1 = "2b0e3cf6"          // the tenant bridge of net1 (segment 1000) on w1
	vmA    = "fa:16:3e:00:00:11" // in net1 on w1
	vmB    = "fa:16:3e:00:00:12" // in net1 on w2
)

// cloud has conntrack zones 49152 for net1, 49153 for net2 and 49154 for flat1.
func cloud(t *testing.T, p model.Policy) *handlertest.Lab {
	l := handlertest.NewCloud(t, securitygroup.New())
	w1 := handlertest.Node(model.NodeWorker, "w1", 1)
	w1.PhysIntfs = []model.PhysicalIntf{{Network: "flt"}}
	l.Put(&p, w1)
	for i, id := range []string{"net1", "net2", "flat1"} {
		l.Put(&model.NetworkStatus{ID: id, Life: l.DB.Snapshot().Network(id).Created, Zone: model.ZoneNetworks + uint16(i)})
	}
	return l
}

var on = model.Policy{SecurityGroups: model.SecurityGroupsOn}

func group(id string, rules ...model.SecurityGroupRule) *model.SecurityGroup {
	return &model.SecurityGroup{ID: id, Name: id, Rules: rules}
}

func join(l *handlertest.Lab, key string, groups ...string) {
	p := *l.DB.Snapshot().PortByKey(key)
	p.SecurityGroups = groups
	l.Put(&p)
}

func number(g string, l model.AccessList) uint32 { return l.Numbers(g)[0] }

// tracked are the rules that lead the IPv4 packets of vmA to the lists, and drop its other frames.
const tracked = `
	2b0e3cf6 table=20,priority=200,ip,metadata=0xfa163e000011,actions=load:0xc000->NXM_NX_REG6[],ct(table=71,zone=49152)
	2b0e3cf6 table=70,priority=200,ip,metadata=0xfa163e000011,actions=load:0xc000->NXM_NX_REG6[],load:0x2->NXM_NX_REG1[],ct(table=71,zone=49152)
	2b0e3cf6 table=20,priority=100,metadata=0xfa163e000011,actions=drop
	2b0e3cf6 table=70,priority=100,metadata=0xfa163e000011,actions=drop`

// has looks for rules whose text may have the fields of a match in another order.
func has(t *testing.T, l *handlertest.Lab, step, text string) {
	t.Helper()
	for _, line := range canonical(t, text) {
		l.Has(step, line)
	}
}

func TestAVMWithoutGroupIsClosed(t *testing.T) {
	l := cloud(t, on)
	has(t, l, "its packets meet the lists", tracked)
	l.HasNot("none of which is about it", "conjunction(")
	l.Has("so they are dropped", w1Net1+" table=71,priority=0,actions=goto_table:248")
}

// want compares rules whose text may have the fields of a match in another order.
func want(t *testing.T, l *handlertest.Lab, step, owner, text string) {
	t.Helper()
	l.Want(step, owner, strings.Join(canonical(t, text), "\n"))
}

func canonical(t *testing.T, text string) (out []string) {
	t.Helper()
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		bridge, rule, _ := strings.Cut(line, " ")
		r, err := flow.ParseRule(rule)
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, bridge+" "+r.String())
	}
	return out
}

func TestAGroupIsAConjunctionForEachOtherEnd(t *testing.T) {
	l := cloud(t, on)
	l.Put(group("web",
		model.SecurityGroupRule{Direction: "ingress", Protocol: new("TCP"), PortRangeMin: new(int32(8000)), PortRangeMax: new(int32(8004)), RemoteIPPrefix: netip.MustParsePrefix("203.0.113.0/24")},
		model.SecurityGroupRule{Direction: "egress"}))
	join(l, vmA, "web")
	l.KnowInterfaces("w1")
	l.Bind(vmA, "tap11", model.TenantBridge(1000))
	in, out := number("web", model.AccessList{Prefix: netip.MustParsePrefix("203.0.113.0/24")}), number("web", model.AccessList{Egress: true})
	want(t, l, "the group", "securitygroup/group/web", fmt.Sprintf(`
		2b0e3cf6 table=71,priority=200,conj_id=%[1]d,actions=goto_table:72
		2b0e3cf6 table=71,priority=200,conj_id=%[2]d,actions=goto_table:72
		2b0e3cf6 table=71,priority=200,ct_state=-inv+trk,ct_nw_proto=6,ct_tp_dst=0x1f40/0xfffc,ip,actions=conjunction(%[1]d,2/3)
		2b0e3cf6 table=71,priority=200,ct_state=-inv+trk,ct_nw_proto=6,ct_tp_dst=8004,ip,actions=conjunction(%[1]d,2/3)
		2b0e3cf6 table=71,priority=200,ct_state=-inv+trk,ct_nw_src=203.0.113.0/24,ip,actions=conjunction(%[1]d,3/3)
		2b0e3cf6 table=71,priority=200,ct_state=-inv+trk,ip,actions=conjunction(%[2]d,2/2)`, in, out))
	has(t, l, "a VM that has it", tracked+fmt.Sprintf(`
		2b0e3cf6 table=71,priority=200,metadata=0xfa163e000011,reg1=0x2/0x2,ct_state=-rpl-inv+trk,ip,actions=conjunction(%[1]d,1/3)
		2b0e3cf6 table=71,priority=200,metadata=0xfa163e000011,reg1=0/0x2,ct_state=+rpl-inv+trk,ip,actions=conjunction(%[1]d,1/3)
		2b0e3cf6 table=71,priority=200,metadata=0xfa163e000011,reg1=0/0x2,ct_state=-rpl-inv+trk,ip,actions=conjunction(%[2]d,1/2)
		2b0e3cf6 table=71,priority=200,metadata=0xfa163e000011,reg1=0x2/0x2,ct_state=+rpl-inv+trk,ip,actions=conjunction(%[2]d,1/2)`, in, out))
}

// Row G-6: ONOS opens both directions on both sides.
func TestG6ARemoteGroupIsAboutTheAddressesOfItsPorts(t *testing.T) {
	l := cloud(t, on)
	l.Put(group("clients"), group("db", model.SecurityGroupRule{Direction: "ingress", RemoteGroupID: new("clients")}))
	join(l, vmA, "db")
	id := number("db", model.AccessList{Group: "clients"})
	member := fmt.Sprintf("2b0e3cf6 table=71,priority=200,ct_state=-inv+trk,ct_nw_src=10.10.0.12,ip,reg6=0xc000,actions=conjunction(%d,3/3)", id)
	l.Want("nobody has it", "securitygroup/member", "")
	join(l, vmB, "clients")
	want(t, l, "somebody has it", "securitygroup/member/"+vmB, member)
	if got := l.Computes(func() { join(l, vmA, "db", "other") }); slices.Contains(got, "securitygroup/member/"+vmB) {
		t.Errorf("another group of the receiver computes the sender: %v", got)
	}
	l.Delete(model.KindPort, vmB)
	l.Want("and is gone", "securitygroup/member", "")
}

// Rules grow with members and ports, not with their product.
func TestRulesOfARemoteGroupGrowWithMembersAndPorts(t *testing.T) {
	count := func(members, ports int) int {
		l := cloud(t, on)
		g := group("g")
		for i := range ports {
			n := int32(1000 + 2*i)
			g.Rules = append(g.Rules, model.SecurityGroupRule{Direction: "ingress", Protocol: new("TCP"), PortRangeMin: &n, PortRangeMax: &n, RemoteGroupID: new("g")})
		}
		l.Put(g)
		before := len(l.Lines(""))
		for i := range members {
			p := handlertest.Port(byte(0x40+i), "net1", fmt.Sprintf("10.10.0.%d", 0x40+i), "c1")
			p.SecurityGroups = []string{"g"}
			l.Put(p)
		}
		return len(l.Lines("")) - before
	}
	const members, ports = 10, 7
	const ofGroup = 3 // its conjunction, its one service, and floods to its unbound ports
	one, more := count(1, 1), count(members, ports)
	if want := one + (members-1)*(one-ofGroup) + ports - 1; more != want {
		t.Errorf("%d rules for %d members and %d ports, want %d", more, members, ports, want)
	}
}

func TestG3PortsOfEgressRulesAreThoseOfTheReceiver(t *testing.T) {
	for mode, field := range map[model.SecurityGroupMode]string{model.SecurityGroupsOn: "ct_tp_dst", model.SecurityGroupsONOS: "ct_tp_src"} {
		l := cloud(t, model.Policy{SecurityGroups: mode})
		l.Put(group("g", model.SecurityGroupRule{Direction: "egress", Protocol: new("TCP"), PortRangeMin: new(int32(443)), PortRangeMax: new(int32(443))}))
		join(l, vmA, "g")
		l.Has(string(mode), field+"=443,")
	}
}

func TestG3TypesAndCodesOfICMP(t *testing.T) {
	for mode, fields := range map[model.SecurityGroupMode]string{
		model.SecurityGroupsOn: "ct_tp_src=3,ct_tp_dst=1,", model.SecurityGroupsONOS: "ct_tp_src=1,ct_tp_dst=3,",
	} {
		l := cloud(t, model.Policy{SecurityGroups: mode})
		l.Put(group("g", model.SecurityGroupRule{Direction: "ingress", Protocol: new("ICMP"), PortRangeMin: new(int32(3)), PortRangeMax: new(int32(1))}))
		join(l, vmA, "g")
		l.Has(string(mode), fields)
	}
}

func TestG4AllPortsNeedOneRule(t *testing.T) {
	l := cloud(t, on)
	l.Put(group("g", model.SecurityGroupRule{Direction: "ingress", Protocol: new("TCP"), PortRangeMin: new(int32(0)), PortRangeMax: new(int32(65535))}))
	join(l, vmA, "g")
	l.Has("from 0 to 65535", "ct_nw_proto=6,ip,actions=conjunction(")
	l.HasNot("and no port", "ct_tp_dst")
}

func TestAllTrafficPassesWithoutSecurityGroups(t *testing.T) {
	l := cloud(t, model.Policy{SecurityGroups: model.SecurityGroupsOff})
	l.Put(group("g", model.SecurityGroupRule{Direction: "ingress"}))
	join(l, vmA, "g")
	l.Want("off", "securitygroup", "")
	l.Delete(model.KindPolicy, model.PolicyKey)
	l.Want("not decided", "securitygroup", "")
}

func TestG9WithoutAZoneNothingPasses(t *testing.T) {
	l := cloud(t, on)
	l.Delete(model.KindNetworkStatus, "net1")
	l.Has("dropped", w1Net1+" table=20,priority=100,metadata=0xfa163e000011,actions=drop")
	l.HasNot("IPv4 too", "table=20,priority=200,ip,metadata=0xfa163e000011")
	l.Has("and told", "waits for the leader to assign a conntrack zone to network net1")
}
