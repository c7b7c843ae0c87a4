package handlers_test

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"kvnet/internal/test/rulefields"
	"kvnet/model"
)

var (
	securityGroups   = []string{"admin", "db", "web"}
	firewallPolicies = []string{"quarantine", "web"}
	prefixes         = []string{"10.0.0.1/32", "10.0.0.0/24", "0.0.0.0/0", "0.0.0.0/32", "fd00::/64", "fd00::a00:1/128", "::/0"}
)

func drawPolicy(t *rapid.T) *model.Policy {
	return &model.Policy{
		SecurityGroups: usually(t, "mode", model.SecurityGroupsOn, model.SecurityGroupsOff, model.SecurityGroupsONOS),
		Guard:          usually(t, "port security", true, false),
		NoHelpers:      usually(t, "no helpers", false, true),
		TunnelFamily:   usually(t, "tunnel family", model.IPv4, model.IPv6),
		LeaseTimes:     usually(t, "lease times", model.LeaseTimes{Lease: time.Hour, Renew: time.Minute}, model.LeaseTimes{}),

		FloatingIPsByAge: rapid.Bool().Draw(t, "floating IPs by age"),
	}
}

func drawNetworkStatus(t *rapid.T, id string) *model.NetworkStatus {
	servers := rapid.SliceOfNDistinct(rapid.SampledFrom(slices.Concat(addresses[1:3], addresses6[:1])), 1, 2, rapid.ID[netip.Addr])
	return &model.NetworkStatus{
		ID: id, Zone: usually(t, "zone", model.ZoneNetworks+uint16(slices.Index(networks, id)), 0),
		DNS:           usually(t, "DNS", &model.DNSStatus{Servers: servers.Draw(t, "DNS servers")}, nil),
		Advertisement: usually(t, "advertisement", drawAdvertisement(t), nil),
	}
}

func drawAdvertisement(t *rapid.T) *model.Advertisement {
	until := []time.Time{{}, time.Unix(1, 0)}
	return &model.Advertisement{Entries: []model.AdvertisedEntry{
		{Kind: pick(t, "mode", []model.AdvertisedKind{model.AdvertisedDHCPv6, model.AdvertisedSLAAC}), Prefix: pick(t, "advertised", cidrs6), WithdrawnUntil: pick(t, "withdrawn", until)},
		{Kind: model.AdvertisedRoute, Prefix: cidrs6[2], Router: netip.MustParseAddr("fe80::2"), WithdrawnUntil: pick(t, "withdrawn", until)},
	}}
}

func drawSecurityGroup(t *rapid.T, id string) *model.SecurityGroup {
	g := &model.SecurityGroup{ID: id, Salt: usually(t, "salt", "", "1"), Log: drawLog(t), Audit: usually(t, "audit", false, true)}
	for range rapid.IntRange(0, 3).Draw(t, "rules") {
		r := model.SecurityGroupRule{
			Direction:    pick(t, "direction", []string{"ingress", "egress"}),
			Protocol:     new(pick(t, "protocol", []string{"TCP", "ICMP", "ANY"})),
			EtherType:    pick(t, "ether type", []*string{nil, new("IPv6")}),
			PortRangeMin: pick(t, "port", []*int32{nil, new(int32(22))}),
			PortRangeMax: usually(t, "last port", nil, new(int32(22)), new(int32(25))),
		}
		switch pick(t, "peer", []string{"prefix", "group", "cluster", "labels"}) {
		case "labels":
			r.Peer = drawPeerSelector(t)
		case "prefix":
			r.RemoteIPPrefix = netip.MustParsePrefix(pick(t, "prefix", prefixes))
		case "cluster":
			r.Cluster = true
		default:
			r.RemoteGroupID = new(pick(t, "remote group", securityGroups))
		}
		g.Rules = append(g.Rules, r)
	}
	return g
}

func drawPeerSelector(t *rapid.T) model.PeerSelector {
	return model.PeerSelector{
		Namespaces: pick(t, "namespaces", []string{model.AllNamespaces, model.SameNamespace, "env=prod"}),
		VMs:        pick(t, "VMs", []string{"", "app=web"}),
	}
}

func drawLabels(t *rapid.T) *model.PortLabels {
	ofVM := []model.Labels{nil, {}, {"app": "web"}}
	return usually(t, "labels", &model.PortLabels{
		Namespace: pick(t, "namespace's labels", []model.Labels{nil, {"env": "prod"}, {"env": "dev"}}),
		VM:        pick(t, "VM's labels", ofVM),
		Instance:  usually(t, "instance's labels", nil, ofVM...),
	}, nil)
}

func drawLog(t *rapid.T) model.LogMode {
	return usually(t, "log", model.LogNone, model.LogDenied, model.LogAll)
}

func drawFirewallPolicy(t *rapid.T, name string) *model.FirewallPolicy {
	p := &model.FirewallPolicy{
		Name: name, Priority: pick(t, "priority", []int32{0, model.MaxFirewallPriority}), Log: drawLog(t),
		Action: pick(t, "action", []model.FirewallAction{model.FirewallDeny, model.FirewallAllow, model.FirewallPass}),
	}
	switch pick(t, "selection", []string{"networks", "port", "named"}) {
	case "networks":
		p.Networks = some(t, "networks", networks)
	case "port":
		p.Ports = []model.MAC{mac(t, "port")}
	default:
		p.NamedByPorts = true
	}
	for range rapid.IntRange(1, 2).Draw(t, "rules") {
		r := model.FirewallRule{
			ID:        usually(t, "id", "", "1"),
			Direction: pick(t, "direction", []string{"ingress", "egress"}),
			Protocol:  pick(t, "protocol", []string{"", "TCP", "SCTP", "ICMP"}),
			Except:    usually(t, "except", nil, []netip.Prefix{netip.MustParsePrefix("192.0.0.0/2")}),
		}
		if r.Protocol != "" && rapid.Bool().Draw(t, "has ports") {
			r.PortRangeMin = new(int32(21))
			r.PortRangeMax = usually(t, "last port", nil, new(int32(25)))
		}
		switch pick(t, "peers", []string{"labels", "prefix", "all"}) {
		case "labels":
			r.Peer, r.Except = drawPeerSelector(t), nil
		case "prefix":
			r.RemoteIPPrefix = netip.MustParsePrefix(pick(t, "prefix", prefixes))
		default:
			r.EtherType = usually(t, "ether type", "", "IPv4", "IPv6")
		}
		p.Rules = append(p.Rules, r)
	}
	return p
}

// The property tests say nothing about a handler whose input they never draw.
func TestRandomStatesHaveEveryKindThatHandlersRead(t *testing.T) {
	drawn := map[model.Kind]bool{model.KindAPIConfig: true} // no handler reads it
	for seed := range 500 {
		drawn[rapid.Custom(drawObject).Example(seed).Kind()] = true
	}
	for _, kind := range slices.Concat(model.WantedKinds, model.DecidedKinds) {
		if !drawn[kind] {
			t.Errorf("drawObject never draws a %s", kind)
		}
	}
}

func TestRandomStatesHaveEveryFieldThatRulesRead(t *testing.T) {
	drawn := rulefields.Drawn{}
	for seed := range 200 {
		db := rapid.Custom(drawState).Example(seed)
		for _, kind := range slices.Concat(model.WantedKinds, model.DecidedKinds) {
			for o := range db.Objects(kind) {
				drawn.Add(o)
			}
		}
	}
	drawn.Check(t, nil)
}
