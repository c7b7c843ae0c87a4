package agent

import (
	"log/slog"
	"net/netip"
	"reflect"
	"slices"
	"testing"

	"kvnet/cmd/internal/agent/duties/dns"
	"kvnet/cmd/internal/agentapi"
	"kvnet/internal/agent/filter"
	"kvnet/internal/connlog"
	"kvnet/internal/localdns"
	"kvnet/internal/pki"
	"kvnet/internal/testsample"
)

var settingsOfFormat1 = &agentapi.Settings{
	ManagementIP: netip.MustParseAddr("192.0.2.1"),
	DataIP:       netip.MustParseAddr("198.51.100.1"),
	Uplinks:      []string{"eth1", "kvnet-egress"},
	UplinkIPv6:   true,
	Egress: &filter.Egress{
		Address:    netip.MustParsePrefix("169.254.192.1/18"),
		Blocked:    []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")},
		Allowed:    []netip.Addr{netip.MustParseAddr("10.0.0.7")},
		DNSServers: []netip.Addr{netip.MustParseAddr("10.96.0.10")},
	},
	OVSDBPort:          6651,
	PlaintextOVSDBPort: 6650,
	TLSOnly:            true,
	NodeAddresses:      []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")},
	TunnelUDPPorts:     []uint16{4789, 6081},
	TunnelTCPPorts:     []uint16{7471},
	Zones:              []uint16{1, 49152},
}

func TestAStateDirectoryOfFormat1Opens(t *testing.T) {
	a := &agent{state: "testdata/format-1", log: slog.New(slog.NewTextHandler(t.Output(), nil))}
	a.loadState()
	if got := a.settings.Load(); !reflect.DeepEqual(got, settingsOfFormat1) {
		t.Errorf("settings %+v, want %+v", got, settingsOfFormat1)
	}
	var zones []uint16
	if err := a.state.readJSON(zonesFile, &zones); err != nil || !slices.Equal(zones, settingsOfFormat1.Zones) {
		t.Errorf("zones %d, error %v", zones, err)
	}

	ca, err := pki.NewAuthority(make([]byte, 32)) // the sample's cluster has this secret
	stored := a.credentials.Load()
	if err != nil || stored == nil {
		t.Fatalf("no credentials, or no CA: %v", err)
	}
	if id, err := ca.VerifyNode(stored.Leaf, stored.Leaf.NotBefore); err != nil || id.Node != "w1" {
		t.Errorf("the servers take the certificate for %+v: %v", id, err)
	}
	if pki.PinOf(stored.serverCA) != pki.PinOf(ca.ServerCA()) {
		t.Error("the agent trusts another CA than the servers have")
	}
}

func TestSettingsWithEveryFieldOfFormat1Open(t *testing.T) {
	want := *settingsOfFormat1
	want.Egress = new(*want.Egress)
	want.Egress.Helpers = true
	want.EgressRouters = []agentapi.EgressRouter{{Address: netip.MustParseAddr("169.254.192.10"), Created: 42}}

	expect := func(dir stateDir) {
		a := &agent{state: dir, log: slog.New(slog.NewTextHandler(t.Output(), nil))}
		a.loadState()
		if got := a.settings.Load(); !reflect.DeepEqual(got, &want) {
			t.Errorf("%s: settings %+v, want %+v", dir, got, want)
		}
	}
	expect("testdata/format-1-v0.6.0")

	want.Namespaces = map[string]agentapi.Namespace{"red": {Zones: want.Zones, EgressRouters: []netip.Addr{want.EgressRouters[0].Address}}}
	want.Provisional = true
	expect("testdata/format-1-v0.7.0")
	testsample.RequireAllFields(t, want)
}

func TestNamesWithEveryFieldOfFormat1Open(t *testing.T) {
	only := func(ip string) []netip.Addr { return []netip.Addr{netip.MustParseAddr(ip)} }
	app := localdns.ZoneOf("blue/app")
	want := agentapi.Names{Bridges: []string{"br-int"}}
	want.SetZone(app, &localdns.Zone{
		Domain: "internal", Namespace: "blue", Prefixes: []netip.Prefix{netip.MustParsePrefix("10.10.0.0/24")},
		Neighbours: []localdns.ZoneID{localdns.ZoneOf("blue/data")},
		Servers:    localdns.Servers{Named: only("10.10.0.53"), Guests: only("10.10.0.53"), Gateways: only("10.10.0.1")},
	})
	want.SetRecord(app, "loadbalancer/red/shop", &localdns.Record{Label: "shop", Namespace: "red", LoadBalancer: true, Addresses: only("10.10.0.250")})
	want.Log = &connlog.Sources{
		Bridges: []string{"br-int"},
		Ports:   map[string]connlog.Port{"02:00:00:00:00:01": {Created: 7, Zone: 49152, Meter: 1800404993, Namespace: "blue", VM: "web", NetworkID: "blue/app"}},
		Lists:   map[uint32]connlog.Decision{5: {Verdict: connlog.Deny, Group: "blue/web", Policy: "no-smtp"}},
	}
	testsample.RequireAllFields(t, want)

	for dir, want := range map[stateDir]agentapi.Names{"testdata/format-1-v0.6.0": {}, "testdata/format-1-v0.7.0": want} {
		a := &agent{state: dir, log: slog.New(slog.NewTextHandler(t.Output(), nil)), resolver: dns.New(dns.Config{})}
		a.metrics = newMetrics()
		a.connections = a.newConnectionLog()
		a.loadNames()
		if got := a.allNames(); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: names %+v, want %+v", dir, got, want)
		}
	}
}
