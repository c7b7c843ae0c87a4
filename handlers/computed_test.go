package handlers_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
	"kvnet/southbound/flow"
)

// put writes a changed copy of an object.
func put[T any, P interface {
	*T
	model.Object
}](l *handlertest.Lab, old P, change func(P)) {
	o := *old
	change(&o)
	l.Put(P(&o))
}

func TestChangesThatConcernNobodyComputeNoOwner(t *testing.T) {
	text := "another text"
	for name, change := range map[string]func(*handlertest.Lab){
		"a write that changes nothing": func(l *handlertest.Lab) { l.Edit("r1", func(*model.Router) {}) },
		"the description of a router":  func(l *handlertest.Lab) { l.Edit("r1", func(r *model.Router) { r.Description = &text }) },
		"the description of a balancer": func(l *handlertest.Lab) {
			put(l, l.DB.Snapshot().LoadBalancer("lb-net1"), func(b *model.LoadBalancer) { b.Description = &text })
		},
		"the DNS servers of a network": func(l *handlertest.Lab) {
			put(l, l.DB.Snapshot().Network("net1"), func(n *model.Network) { n.DNSes = []netip.Addr{netip.MustParseAddr("9.9.9.9")} })
		},
		"a network without a router": func(l *handlertest.Lab) {
			l.Put(handlertest.Network(model.NetworkFLAT, "new", "", "10.9.0.0/24"))
		},
		"a security group": func(l *handlertest.Lab) { l.Put(&model.SecurityGroup{ID: "g"}) },
		"the state of a gateway": func(l *handlertest.Lab) {
			l.Put(&model.NodeStatus{Hostname: "gw1", Life: l.DB.Snapshot().Node("gw1").Created, State: model.NodeIncomplete})
		},
		"a port of a worker's switch": func(l *handlertest.Lab) {
			l.DB.SwitchPortChanged(model.SwitchPort{DPID: 0xc1, Name: "int-to-flat1", Number: 9})
		},
		"a VM's port on a gateway": func(l *handlertest.Lab) {
			l.DB.SwitchPortChanged(model.SwitchPort{DPID: 0xa1, Name: "tap9", Number: 9})
		},
	} {
		l := wholeState(t)
		if got := l.Computes(func() { change(l) }); len(got) != 0 {
			t.Errorf("%s computes %q", name, got)
		}
	}
}

func TestAChangeComputesWhatDependsOnItOnly(t *testing.T) {
	l := wholeState(t)
	lb := &model.LoadBalancer{Name: "large", NetworkID: "net1", VIP: netip.MustParseAddr("10.10.0.201"), Rules: []model.LoadBalancerRule{pageRule("TCP", 80, 80)}}
	member := func(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 10, byte(1 + i/200), byte(i % 200)}) }
	for i := range 400 {
		lb.Members = append(lb.Members, member(i))
	}
	l.Put(lb)
	l.Put(&model.LoadBalancerStatus{Name: lb.Name, Life: lb.Created, GroupID: flow.GroupIDMin + 99})
	for _, c := range []struct {
		name   string
		change func()
		want   []flow.Owner
	}{
		{"one of 400 members", func() {
			put(l, l.DB.Snapshot().LoadBalancer("large"), func(b *model.LoadBalancer) {
				b.Members = slices.Clone(b.Members)
				b.Members[200] = netip.MustParseAddr("10.10.1.250")
			})
		}, []flow.Owner{"lb/large", "lb/large/member/10.10.1.250", "lb/large/workers/10.10.1.250"}},
		{"the MAC of an upstream router", func() {
			l.Decide("r2", func(s *model.RouterStatus) { s.PeerMAC[5]++ })
		}, []flow.Owner{"external/fip/fip-net2", "external/router/r2", "icmp/r2", "lb/lb-net2/fip/fip-net2", "network/r2", "network/r2/net2", "network/r2/vlan2", "routerarp/r2", "routing/r2", "routing/r2/within", "snat/r2"}},
	} {
		if got := l.Computes(c.change); !slices.Equal(got, c.want) {
			t.Errorf("%s computes %q, want %q", c.name, got, c.want)
		}
	}
}

// A VM that starts beside others of its network changes its own rules and its worker's flood lists.
func TestANewPortComputesNoOwnerOfAnotherPortOrWorker(t *testing.T) {
	const mac = "fa:16:3e:00:00:f0"
	computes := func(others int) []flow.Owner {
		l := wholeState(t)
		l.Put(&model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true},
			&model.NetworkStatus{ID: "net1", Life: l.DB.Snapshot().Network("net1").Created, Zone: model.ZoneNetworks},
			&model.SecurityGroup{ID: "g", Rules: []model.SecurityGroupRule{{Direction: "ingress", RemoteGroupID: new("g")}}})
		l.KnowInterfaces("w1")
		l.KnowInterfaces("w2")
		start := func(n byte, worker string) {
			p := handlertest.Port(n, "net1", fmt.Sprint("10.10.0.", n), worker)
			p.SecurityGroups = []string{"g"}
			l.Put(p)
			l.Bind(p.Key(), fmt.Sprint("tap", n), model.TenantBridge(1000))
		}
		for i := range others {
			start(byte(0x50+i), []string{"c1", "c2"}[i%2])
		}
		return l.Computes(func() { start(0xf0, "c1") })
	}
	few, many := computes(2), computes(40)
	if !slices.Equal(few, many) {
		t.Errorf("beside 2 ports it computes\n\t%q\nand beside 40\n\t%q", few, many)
	}
	for _, o := range many {
		own, floods := strings.HasSuffix(string(o), mac), strings.HasSuffix(string(o), "/w1")
		if !own && !floods && o != "securitygroup/group/g" {
			t.Errorf("it computes %s", o)
		}
	}
	if !slices.Contains(many, "switching/network/net1/w1") {
		t.Errorf("it computes no flood list: %q", many)
	}
}

func TestANetworksFirstPortOnAWorkerComputesNoFloodListOfAnotherNetwork(t *testing.T) {
	l := wholeState(t)
	l.Put(handlertest.Network(model.NetworkVXLAN, "new", "4711", "10.9.0.0/24"), handlertest.Port(0xf0, "new", "10.9.0.10", "c1"))
	got := l.Computes(func() { l.Put(handlertest.Port(0xf1, "new", "10.9.0.11", "c2")) })
	got = slices.DeleteFunc(got, func(o flow.Owner) bool {
		return !strings.HasPrefix(string(o), "tenant/network/") && !strings.HasPrefix(string(o), "switching/network/")
	})
	want := []flow.Owner{"switching/network/new/w1", "switching/network/new/w2", "tenant/network/new/w1", "tenant/network/new/w2"}
	if !slices.Equal(got, want) {
		t.Errorf("it computes %q, want %q", got, want)
	}
}

func TestAnEditOfAPolicyComputesOnlyRulesThatDependOnIt(t *testing.T) {
	l := wholeState(t)
	deny := func(prefixes ...string) *model.FirewallPolicy {
		p := &model.FirewallPolicy{Name: "all", Action: model.FirewallDeny}
		for _, prefix := range prefixes {
			p.Rules = append(p.Rules, model.FirewallRule{Direction: "egress", RemoteIPPrefix: netip.MustParsePrefix(prefix)})
		}
		return p
	}
	l.Put(&model.Policy{SecurityGroups: model.SecurityGroupsOn}, deny("192.0.2.0/24"))
	const entry = "securitygroup/port/fa:16:3e:00:00:11/policies"
	before := l.Lines(entry)
	for _, owner := range l.Computes(func() { l.Put(deny("192.0.2.0/24", "198.51.100.0/24")) }) {
		if name := string(owner); !strings.Contains(name, "/policies") && !strings.Contains(name, "/firewall") {
			t.Errorf("the edit computes %s", owner)
		}
	}
	// That makes the port pass nothing while its switch has only the former version.
	if after := l.Lines(entry); len(before) == 0 || slices.Equal(before, after) {
		t.Errorf("the port does not name the new version of its policy: %q", after)
	}
}
