package plain_test

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kvnet/handlers"
	"kvnet/handlers/all"
	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
)

const vmA, vmB = "fa:16:3e:00:00:a1", "fa:16:3e:00:00:a2"

// cloud has an ordinary port on br-int of w1 and w2, whose bridges are c1 and c2.
func cloud(t *testing.T) *handlertest.Lab {
	l := handlertest.NewCloud(t, all.Handlers()...)
	l.Put(&model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true})
	for i := byte(1); i <= 2; i++ {
		l.KnowInterfaces(fmt.Sprint("w", i))
		p := handlertest.Port(0x90+i, "net1", fmt.Sprint("10.10.0.9", i), fmt.Sprint("c", i))
		l.Put(p)
		l.Bind(p.Key(), "tap-ordinary", model.BridgeIntegration)
	}
	return l
}

// addPlain adds the network lab with vmA on w1, and vmB on w2.
func addPlain(l *handlertest.Lab) *handlertest.Lab {
	n := model.PlainNetwork("lab", 1446)
	n.SegmentID = "4095"
	l.Put(n)
	for i := byte(1); i <= 2; i++ {
		p := handlertest.Port(0xa0+i, n.ID, "10.10.0.1", fmt.Sprint("c", i))
		p.IP = netip.Addr{}
		l.Put(p)
		l.Bind(p.Key(), "tap-plain", model.BridgeIntegration)
	}
	return l
}

func editPort(l *handlertest.Lab, mac string, edit func(*model.Port)) {
	p := *l.DB.Snapshot().PortByKey(mac)
	edit(&p)
	l.Put(&p)
}

func rulesOf(l *handlertest.Lab) []string {
	return slices.DeleteFunc(l.Lines(""), func(line string) bool { return !strings.Contains(line, "table=") })
}

func without(a, b []string) []string {
	return slices.DeleteFunc(slices.Clone(a), func(line string) bool { return slices.Contains(b, line) })
}

func TestAPlainNetworkAddsOnlyRulesForItsSegmentAndInterfaces(t *testing.T) {
	l := cloud(t)
	before := rulesOf(l)
	after := rulesOf(addPlain(l))
	if gone := without(before, after); len(gone) > 0 {
		t.Errorf("these rules have gone: %q", gone)
	}
	l.Has("with two ports", "learn(table=100")
	own := regexp.MustCompile(`(reg4=0x40000fff|tun_id=0xfff).*actions=|tap-plain`)
	for _, rule := range without(after, before) {
		if !own.MatchString(rule) {
			t.Errorf("a rule is not confined to the network: %s", rule)
		}
	}
}

func TestAddressesGroupsRoutersAndPoliciesChangeNoRule(t *testing.T) {
	l := addPlain(cloud(t))
	before := rulesOf(l)
	ip := netip.MustParseAddr("10.50.0.5")
	editPort(l, vmA, func(p *model.Port) {
		p.IP = ip
		p.SecurityGroups = []string{"g"}
		p.AllowedAddresses = []netip.Prefix{netip.MustParsePrefix("10.60.0.0/24")}
		p.AllowedMACs = []model.MAC{{2, 0, 0, 0, 0, 1}}
	})
	l.Edit("r1", func(r *model.Router) { r.Internal = append([]string{"lab"}, r.Internal...) })
	l.Put(
		&model.NetworkStatus{ID: "lab", Life: l.DB.Snapshot().Network("lab").Created, Zone: 50000},
		&model.SecurityGroup{ID: "g", Audit: true, Rules: []model.SecurityGroupRule{{ID: "1", Direction: "ingress", RemoteGroupID: new("g")}}},
		&model.FirewallPolicy{Name: "p", Action: model.FirewallDeny, Networks: []string{"lab"}, Rules: []model.FirewallRule{{Direction: "ingress"}}},
		&model.FloatingIP{ID: "f", RouterName: "r1", FloatingIP: netip.MustParseAddr("172.16.0.77"), FixedIP: ip, VMName: &l.DB.Snapshot().PortByKey(vmA).VMName},
	)
	if after := rulesOf(l); !slices.Equal(before, after) {
		t.Errorf("new rules: %q\ngone: %q", without(after, before), without(before, after))
	}
	l.Has("the router", "instead of lab, which is plain")
}

func TestAPortWorksOnlyBoundOnBrIntAndWithItsPolicies(t *testing.T) {
	for name, change := range map[string]func(*handlertest.Lab){
		"unbound":            func(l *handlertest.Lab) { l.Bind(vmA, "", "") },
		"on a tenant bridge": func(l *handlertest.Lab) { l.Bind(vmA, "tap-plain", model.TenantBridge(4095)) },
		"a missing policy": func(l *handlertest.Lab) {
			editPort(l, vmA, func(p *model.Port) { p.FirewallPolicies = []string{"absent"} })
		},
	} {
		l := addPlain(cloud(t))
		forwards := regexp.MustCompile(`table=104.*0xfa163e0000a1|0xfa163e0000a1.*resubmit\(,104\)`).MatchString
		if !slices.ContainsFunc(rulesOf(l), forwards) {
			t.Fatal("a bound port has no rules")
		}
		change(l)
		if i := slices.IndexFunc(rulesOf(l), forwards); i >= 0 {
			t.Errorf("%s: %s", name, rulesOf(l)[i])
		}
	}
}

func TestSwitchesForgetWhenAnInterfaceComesOrGoesButNotAtAHandover(t *testing.T) {
	l := addPlain(cloud(t))
	cookie := func() string {
		return regexp.MustCompile(`cookie=\w+`).FindString(strings.Join(l.Lines("plain/"), " "))
	}
	source := l.DB.Snapshot().PortStatus(l.DB.Snapshot().PortByKey(vmA)).Plugs()[0]
	target := model.Plug{DeviceID: l.DB.Snapshot().PortByKey(vmB).DeviceID, Interface: "tap-target", Bridge: model.BridgeIntegration}
	for _, step := range []struct {
		name    string
		plugs   []model.Plug
		forgets bool
	}{
		{"the target appears", []model.Plug{source, target}, true},
		{"the handover", []model.Plug{target, source}, false},
		{"the source goes", []model.Plug{target}, true},
	} {
		before := cookie()
		l.EditStatus(vmA, func(st *model.PortStatus) {
			st.DeviceID = step.plugs[0].DeviceID
			st.Interface = step.plugs[0].Interface
			st.Targets = step.plugs[1:]
		})
		if forgets := cookie() != before; forgets != step.forgets {
			t.Errorf("%s: the switches forget: %t, want %t", step.name, forgets, step.forgets)
		}
	}
}

func TestBrIntForgetsOnlyForItsOwnPortsAndForAQuarantine(t *testing.T) {
	const vmC = "fa:16:3e:00:00:a3"
	l := addPlain(cloud(t))
	c := handlertest.Port(0xa3, "lab", "10.10.0.1", "c2")
	l.Put(c)
	// forgetful lists the bridges with a new cookie.
	var before []string
	forgetful := func() (bridges []string) {
		now := slices.DeleteFunc(l.Lines("plain/"), func(line string) bool { return !strings.Contains(line, "table=105,") })
		for _, line := range without(now, before) {
			bridges = append(bridges, strings.Fields(line)[0])
		}
		before = now
		return bridges
	}
	forgetful()
	quarantine := func() {
		l.Put(&model.FirewallPolicy{Name: "q", Action: model.FirewallDeny, Ports: []model.MAC{c.MAC}, Rules: []model.FirewallRule{{Direction: "egress"}}})
	}
	for _, step := range []struct {
		name      string
		change    func()
		w1Forgets bool
	}{
		{"a VM starts on w2", func() { l.Bind(vmC, "tap-c", model.BridgeIntegration) }, false},
		{"it stops", func() { l.Bind(vmC, "", "") }, false},
		{"it starts again", func() { l.Bind(vmC, "tap-d", model.BridgeIntegration) }, false},
		{"it is quarantined", quarantine, true},
	} {
		step.change()
		bridges := forgetful()
		if slices.Contains(bridges, "c1") != step.w1Forgets || !slices.Contains(bridges, "c2") || len(bridges) < 3 {
			t.Errorf("%s: %v forget, want both br-tun and c2, and c1: %t", step.name, bridges, step.w1Forgets)
		}
	}
}

// A tenant chooses its MACs, and could otherwise use up another's control meter.
func TestPortsWithTheSameHashShareNoMeter(t *testing.T) {
	l := addPlain(cloud(t))
	db := l.DB.Snapshot().View.CacheFacts()
	holders := map[uint32]model.MAC{}
	var pair []model.MAC
	for i := 0; pair == nil; i++ {
		mac := model.MAC{2, 0, 0, byte(i >> 16), byte(i >> 8), byte(i)}
		meter := handlers.ControlMeterOf(db, &model.Port{MAC: mac}, "w1")
		if other, taken := holders[meter]; taken {
			pair = []model.MAC{other, mac}
		}
		holders[meter] = mac
	}
	for i, mac := range pair {
		p := handlertest.Port(byte(1+i), "lab", "10.10.0.1", "c1")
		p.MAC = mac
		l.Put(p)
		l.Bind(p.Key(), fmt.Sprint("tap-", i), model.BridgeIntegration)
	}
	meters := regexp.MustCompile(`meter:\d+`).FindAllString(strings.Join(l.Lines("plain/port"), " "), -1)
	slices.Sort(meters)
	if distinct := slices.Compact(slices.Clone(meters)); len(distinct) != 2*4 {
		t.Errorf("four ports have the meters %v, want two of their own for each", meters)
	}
}

func TestOnlyTheOldestPortsWork(t *testing.T) {
	l := addPlain(cloud(t))
	var stopped []model.Object
	for i := range model.MaxPlainPorts - 2 {
		stopped = append(stopped, &model.Port{NetworkID: "lab", MAC: model.MAC{0xfe, 0, 0, 0, 0, byte(i)}})
	}
	l.Put(stopped...)
	l.HasNot("at the limit", "room in the plain network")
	last := handlertest.Port(0x01, "lab", "10.10.0.1", "c1")
	l.Put(last)
	l.Bind(last.Key(), "tap-last", model.BridgeIntegration)
	l.Has("over the limit", "room in the plain network lab")
	l.HasNot("over the limit", "tap-last")
	l.Delete(model.KindPort, vmB)
	l.Has("after a deletion", "tap-last")
}
