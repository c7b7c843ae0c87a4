package feed

import (
	"log/slog"
	"net/netip"
	"reflect"
	"testing"

	"kvnet/agent/duty"
	"kvnet/agent/statedir"
	"kvnet/agentapi"
	"kvnet/agentapi/pki"
	"kvnet/handlers/dns/localdns"
	"kvnet/internal/test/testsample"
	"kvnet/model"
	"kvnet/model/connlog"
)

var settingsOfFormat1 = &agentapi.Settings{
	ManagementIP: netip.MustParseAddr("192.0.2.1"),
	DataIP:       netip.MustParseAddr("198.51.100.1"),
	Uplinks:      []string{"eth1", "kvnet-egress"},
	UplinkIPv6:   true,
	Egress: &agentapi.Egress{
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

func envOf(t *testing.T, dir statedir.Dir) duty.Env {
	return duty.Env{State: dir, Log: slog.New(slog.NewTextHandler(t.Output(), nil))}
}

func load(t *testing.T, dir statedir.Dir) *Enrolment {
	t.Helper()
	e := NewEnrolment(envOf(t, dir), Config{JoinTokenFile: "unread"}, nil)
	if err := e.Load(); err != nil {
		t.Fatal(err)
	}
	return e
}

func TestAStateDirectoryOfFormat1Opens(t *testing.T) {
	e := load(t, "../testdata/format-1")
	if got := e.Settings(); !reflect.DeepEqual(got, settingsOfFormat1) {
		t.Errorf("settings %+v, want %+v", got, settingsOfFormat1)
	}

	ca, err := pki.NewAuthority(make([]byte, 32)) // the sample's cluster has this secret
	stored := e.Credentials()
	if err != nil || stored == nil {
		t.Fatalf("no credentials, or no CA: %v", err)
	}
	if id, err := ca.VerifyNode(stored.Leaf, stored.Leaf.NotBefore); err != nil || id.Node != "w1" {
		t.Errorf("the servers take the certificate for %+v: %v", id, err)
	}
	if pki.PinOf(stored.ServerCA) != pki.PinOf(ca.ServerCA()) {
		t.Error("the agent trusts another CA than the servers have")
	}
}

func TestSettingsWithEveryFieldOfFormat1Open(t *testing.T) {
	want := *settingsOfFormat1
	want.Egress = new(*want.Egress)
	want.Egress.Helpers = true
	want.EgressRouters = []agentapi.EgressRouter{{Address: netip.MustParseAddr("169.254.192.10"), Created: 42}}

	expect := func(dir statedir.Dir) {
		e := load(t, dir)
		if got := e.Settings(); !reflect.DeepEqual(got, &want) {
			t.Errorf("%s: settings %+v, want %+v", dir, got, want)
		}
	}
	expect("../testdata/format-1-v0.6.0")

	want.Namespaces = map[string]agentapi.Namespace{"red": {Zones: want.Zones, EgressRouters: []netip.Addr{want.EgressRouters[0].Address}}}
	want.Provisional = true
	expect("../testdata/format-1-v0.7.0")

	want.Respond = agentapi.Respond{VMBridges: []string{"br-int"}, RouterBridges: []string{"br-gw"}}
	expect("../testdata/format-1-v0.8.0")

	full := want
	full.Encryption = agentapi.Encryption{
		Enabled: true, Port: 8186, Step: model.EncryptionReceive, ProbeMTU: 1450,
		Peers: map[netip.Addr]string{full.DataIP: "L+V9o0fNYkMVKNqsX7spBzD/9oSvxM/C7ZCZX1jLO3Q=", full.DataIP.Next(): ""},
	}
	want = agentapi.Settings{OVSDBPort: 6651, PlaintextOVSDBPort: 6650, Encryption: full.Encryption}
	expect("../testdata/format-1-encryption")

	want = agentapi.Settings{DataIP: full.DataIP, OVSDBPort: 6651, PlaintextOVSDBPort: 6650, DataAddresses: []netip.Addr{full.DataIP, full.DataIP.Next()}}
	expect("../testdata/format-1-data-addresses")
	full.DataAddresses = want.DataAddresses

	want = agentapi.Settings{DataIP: full.DataIP, OVSDBPort: 6651, PlaintextOVSDBPort: 6650, VTEPs: []netip.Prefix{netip.MustParsePrefix("10.1.0.0/24")}}
	expect("../testdata/format-1-vteps")
	testsample.RequireAllFieldsExcept(t, []string{"Settings.EgressCleanup"}, full, want)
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
	later := want
	later.Log = withAuditAndPublicAddresses(*want.Log)
	withPod := agentapi.Names{Bridges: want.Bridges}
	withPod.SetZone(app, &localdns.Zone{Domain: "internal", Namespace: "blue"})
	withPod.SetRecord(app, "port/02:00:00:00:00:05", &localdns.Record{Label: "job", Namespace: "blue", Pod: true, Addresses: only("10.10.0.5")})
	withPeers := agentapi.Names{Bridges: want.Bridges}
	withPeers.SetZone(app, &localdns.Zone{Domain: "internal", Peers: []localdns.Peer{{Zone: app, Namespace: "hub", Prefix: netip.MustParsePrefix("10.50.0.0/24")}}})
	withPeers.Log = &connlog.Sources{
		Ports: map[string]connlog.Port{"02:00:00:00:00:01": {NetworkID: "blue/app"}},
		Lists: map[uint32]connlog.Decision{5: {Verdict: connlog.Deny, Policy: "apart", Selector: "namespaces with env=prod"}},
	}
	testsample.RequireAllFieldsExcept(t, []string{"Sections.Moves"}, later, withPod, withPeers)
	if moving := (agentapi.Sections{Moves: &agentapi.Moves{}}); moving.Stored().Moves != nil {
		t.Error("moves are stored, so they need a sample")
	}

	for dir, want := range map[statedir.Dir]agentapi.Names{
		"../testdata/format-1-v0.6.0": {}, "../testdata/format-1-v0.7.0": want, "../testdata/format-1-v0.8.0": later, "../testdata/format-1-pods": withPod,
		"../testdata/format-1-peers": withPeers,
	} {
		s := NewStream(envOf(t, dir), nil)
		s.Load()
		if got := s.stored(); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: names %+v, want %+v", dir, got, want)
		}
	}
}

func withAuditAndPublicAddresses(s connlog.Sources) *connlog.Sources {
	const mac = "02:00:00:00:00:01"
	fixed := netip.MustParseAddr("10.10.0.5")
	routes := connlog.Routes{{Destination: netip.MustParsePrefix("198.51.100.0/24"), NextHop: netip.MustParseAddr("192.0.2.2"), External: true}}
	p := s.Ports[mac]
	p.Rate = 2000
	p.Audit = &connlog.PortAudit{ID: 3, Meter: p.Meter + 1, Bridges: s.Bridges, Unbound: true}
	p.FloatingIPs = &[]connlog.FloatingIP{{Fixed: fixed, Public: netip.MustParseAddr("192.0.2.5"), Routes: routes, EgressOnly: true}}
	s.Ports = map[string]connlog.Port{mac: p}
	names := map[netip.Addr]connlog.PortName{fixed: {Namespace: "blue", VM: "web", Network: "blue/app", MAC: mac}}
	s.Routers = map[uint16]connlog.Router{1: {Ports: names, Routes: routes, NodeEgress: true}}
	return &s
}
