package securitygroup_test

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kvnet/handlers/internal/handlertest"
	"kvnet/handlers/securitygroup"
	"kvnet/model"
	"kvnet/southbound/flow"
)

// The isolation test checks with packets which addresses a selector means. These tests have what its lab cannot set.

var prod = model.PeerSelector{Namespaces: "env=prod"}

// labelledPort is on the second worker.
func labelledPort(n byte, network, ip, namespace, env string) *model.Port {
	p := handlertest.Port(n, network, ip, "c2")
	p.Origin.Namespace = namespace
	p.Labels = &model.PortLabels{Namespace: model.Labels{"env": env}, VM: model.Labels{"app": "web"}}
	return p
}

// teamsNetwork is the third of r1.
func teamsNetwork(l *handlertest.Lab, shared bool) {
	n := handlertest.Network(model.NetworkVXLAN, "red/app", "3000", "10.30.0.0/24")
	n.Origin, n.Shared = model.Origin{Kind: "Network.kvnet.io", Namespace: "red"}, shared
	l.Put(n)
	l.Edit("r1", func(r *model.Router) { r.Internal = append(slices.Clone(r.Internal), n.ID) })
}

var peerAddress = regexp.MustCompile(`ct_nw_src=([0-9./]+)`)

// matched returns the sources that some owners' lists match.
func matched(l *handlertest.Lab, owner string) string {
	var all []string
	for _, line := range l.Lines("securitygroup/" + owner) {
		if m := peerAddress.FindStringSubmatch(line); m != nil {
			all = append(all, m[1])
		}
	}
	slices.Sort(all)
	return strings.Join(slices.Compact(all), " ")
}

func policyFor(action model.FirewallAction, direction string, peer model.PeerSelector, networks ...string) *model.FirewallPolicy {
	return &model.FirewallPolicy{Name: "p", Action: action, Networks: networks, Rules: []model.FirewallRule{{Direction: direction, Peer: peer}}}
}

func TestASelectorMeansAWholeNetworkOnlyWhileNoOtherNamespaceCanJoinIt(t *testing.T) {
	for name, c := range map[string]struct {
		shared, hasGuest bool
		selector         model.PeerSelector
		want             string
	}{
		"a network of its own":      {false, false, prod, "10.30.0.0/24"},
		"a shared network":          {true, false, prod, "10.30.0.11"},
		"a guest that has not left": {false, true, prod, "10.30.0.11"},
		"single VMs":                {false, false, model.PeerSelector{Namespaces: "env=prod", VMs: "app=web"}, "10.30.0.11"},
		"another namespace":         {false, false, model.PeerSelector{Namespaces: "env=test"}, ""},
	} {
		l := cloud(t, on)
		teamsNetwork(l, c.shared)
		l.Put(group("db", model.SecurityGroupRule{Direction: "ingress", Peer: c.selector}), labelledPort(0x31, "red/app", "10.30.0.11", "red", "prod"))
		join(l, vmA, "db")
		if c.hasGuest {
			l.Put(labelledPort(0x32, "red/app", "10.30.0.12", "blue", "dev"))
		}
		if got := matched(l, "group/db"); got != c.want {
			t.Errorf("with %s the group admits %q, want %q", name, got, c.want)
		}
	}
}

func TestInDoubtOnlyADenyMatches(t *testing.T) {
	web := model.PeerSelector{Namespaces: "env=prod", VMs: "app=web"}
	for name, c := range map[string]struct {
		edit            func(p, neighbour *model.Port)
		denied, allowed string
	}{
		"no labels":                {func(p, other *model.Port) { p.Labels, other.Labels = nil, nil }, "10.30.0.11 10.30.0.13", ""},
		"unknown labels of a VM":   {func(p, _ *model.Port) { p.Labels.VM = nil }, "10.30.0.11", ""},
		"a namespace that changes": {func(_, other *model.Port) { other.Labels.Namespace = model.Labels{"env": "dev"} }, "10.30.0.11", ""},
		"labels of the instance":   {func(p, _ *model.Port) { p.Labels.VM, p.Labels.Instance = model.Labels{}, p.Labels.VM }, "10.30.0.11", "10.30.0.11"},
		"a VM that sends from anywhere": {
			func(p, _ *model.Port) { p.AllowedAddresses = []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0")} },
			"10.30.0.0/29 10.30.0.12 10.30.0.128/25 10.30.0.14/31 10.30.0.16/28 10.30.0.32/27 10.30.0.64/26 10.30.0.8/30", "10.30.0.11",
		},
	} {
		for action, want := range map[model.FirewallAction]string{model.FirewallDeny: c.denied, model.FirewallAllow: c.allowed} {
			l := cloud(t, on)
			teamsNetwork(l, false)
			p, neighbour := labelledPort(0x31, "red/app", "10.30.0.11", "red", "prod"), labelledPort(0x33, "red/app", "10.30.0.13", "red", "prod")
			neighbour.Labels.VM = model.Labels{"app": "db"}
			c.edit(p, neighbour)
			l.Put(p, neighbour, policyFor(action, "ingress", web, "net1"))
			if got := matched(l, "node/w1/firewall"); got != want {
				t.Errorf("with %s, the %s matches %q, want %q", name, action, got, want)
			}
		}
	}
}

func TestARuleWithASelectorIsNotOneForEverybody(t *testing.T) {
	if policyFor(model.FirewallDeny, "egress", prod).DeniesAllEgress(model.IPv4) {
		t.Error("a Deny of egress to some namespaces is a quarantine")
	}
	l := cloud(t, on)
	l.Put(group("open", model.SecurityGroupRule{Direction: "ingress", Peer: prod}, model.SecurityGroupRule{Direction: "egress", Peer: prod}))
	join(l, vmA, "open")
	l.Has("a list that selects nobody still needs a peer", "2/3)")
	l.HasNot("a list that selects nobody still needs a peer", "2/2)")
	selecting := l.Lines("securitygroup/port/" + vmA)
	l.Put(group("open", model.SecurityGroupRule{Direction: "ingress"}, model.SecurityGroupRule{Direction: "egress"}))
	if open := l.Lines("securitygroup/port/" + vmA); len(open) <= len(selecting) {
		t.Errorf("the port passes invalid packets, as one that allows everything:\n%s", strings.Join(selecting, "\n"))
	}
}

// addNamespaces gives each a network, a router, and a VM with a floating IP. Every second one is for production, and ten share a worker.
func addNamespaces(l *handlertest.Lab, count int) {
	l.Put(new(on))
	for i := range count {
		worker := handlertest.Node(model.NodeWorker, fmt.Sprint("w", 2+i/10), byte(2+i/10))
		l.Put(worker)
		l.KnowInterfaces(worker.Hostname)
		namespace, env := fmt.Sprint("team", i), []string{"dev", "prod"}[i%2]
		n := handlertest.Network(model.NetworkVXLAN, namespace+"/app", fmt.Sprint(5000+i), "10.30.0.0/24")
		n.Origin = model.Origin{Kind: "Network.kvnet.io", Namespace: namespace}
		p := labelledPort(0, n.ID, "10.30.0.11", namespace, env)
		p.MAC, p.VMName, p.DeviceID = model.MAC{2, 0, 0, 0, 1, byte(i)}, namespace, worker.IntegrationBridge
		if env == "dev" {
			p.FirewallPolicies = []string{"p"}
		}
		r := handlertest.Router(namespace+"/edge", n.ID)
		r.MAC = model.MAC{2, 0, 0, 0, 2, byte(i)}
		f := &model.FloatingIP{ID: namespace, RouterName: r.Name, VMName: &p.VMName, FixedIP: p.IP, FloatingIP: netip.AddrFrom4([4]byte{172, 16, 1, byte(i)})}
		l.Put(n, p, r, f)
		l.Bind(p.Key(), namespace, "br-int")
		l.Put(&model.NetworkStatus{ID: n.ID, Life: l.DB.Snapshot().Network(n.ID).Created, Zone: model.ZoneNetworks + 10 + uint16(i)})
	}
	policy := policyFor(model.FirewallDeny, "egress", prod)
	policy.NamedByPorts = true
	l.Put(policy)
}

func TestANewVMCostsNoMoreRulesAmongMoreNamespaces(t *testing.T) {
	cost := func(namespaces int) (computed []flow.Owner, written int) {
		l := handlertest.NewCloud(t, securitygroup.New())
		addNamespaces(l, namespaces)
		l.Has("a Deny of production", "ct_nw_dst=172.16.1.1,")
		before := l.Lines("")
		vm := labelledPort(0x40, "team1/app", "10.30.0.12", "team1", "prod")
		computed = l.Computes(func() {
			l.Put(vm)
			l.Bind(vm.Key(), "tap", "br-int")
		})
		return computed, len(slices.DeleteFunc(l.Lines(""), func(line string) bool { return slices.Contains(before, line) }))
	}
	owners, few := cost(10)
	moreOwners, many := cost(100)
	if few == 0 || many != few || !slices.Equal(owners, moreOwners) {
		t.Errorf("a new VM writes %d rules of %v among 10 namespaces, and %d of %v among 100", few, owners, many, moreOwners)
	}
	if i := slices.IndexFunc(owners, func(o flow.Owner) bool { return strings.HasSuffix(string(o), "/firewall") }); i >= 0 {
		t.Errorf("a new VM in a selected network computes %s", owners[i])
	}
}

// BenchmarkNewVMUnderASelector adds and removes a VM of a team that the Deny selects as a peer, or to which it applies.
func BenchmarkNewVMUnderASelector(b *testing.B) {
	for i, env := range []string{"dev", "prod"} {
		for _, namespaces := range []int{10, 100} {
			b.Run(fmt.Sprintf("%s/%d", env, namespaces), func(b *testing.B) {
				l := handlertest.NewCloud(b, securitygroup.New())
				addNamespaces(l, namespaces)
				for b.Loop() {
					vm := *l.DB.Snapshot().Port(model.MAC{2, 0, 0, 0, 1, byte(i)})
					vm.MAC, vm.IP, vm.VMName = model.MAC{2, 0, 0, 0, 3, 1}, vm.IP.Next(), "new"
					l.Put(&vm)
					l.Bind(vm.Key(), "tap", "br-int")
					l.Delete(model.KindPort, vm.Key())
				}
			})
		}
	}
}
