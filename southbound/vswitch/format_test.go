package vswitch

import (
	"net/netip"
	"reflect"
	"slices"
	"testing"

	"kvnet/internal/test/testsample"
	"kvnet/model"
	"kvnet/model/uplinks"
	"kvnet/southbound/bridges"
	"kvnet/southbound/ovsdb"
)

// sample is a served copy of a stored database.
type sample struct {
	t       *testing.T
	session *ovsdb.Session
	replica *ovsdb.Replica
}

func openSample(t *testing.T, file string) sample {
	t.Helper()
	session, err := ovsdb.DialUnix(t.Context(), testsample.ServeDatabase(t, file))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(session.Close)
	replica, err := session.Monitor(t.Context(), columns)
	if err != nil {
		t.Fatal(err)
	}
	return sample{t, session, replica}
}

func (s sample) view() *view { return newView(s.replica.Tables()) }

func (s sample) transact(ops ...ovsdb.Operation) {
	s.t.Helper()
	if _, err := s.session.Transact(s.t.Context(), ops...); err != nil {
		s.t.Fatal(err)
	}
}

// settle runs the planner's steps itself, because a Keeper would wait for ovs-vswitchd.
func (s sample) settle(want []bridges.Bridge) {
	s.t.Helper()
	for range 5 {
		steps, problems := plan(s.view(), cluster, want)
		if len(problems) > 0 {
			s.t.Fatal(problems)
		}
		if len(steps) == 0 {
			return
		}
		for _, x := range steps {
			s.transact(x.operations...)
		}
	}
	s.t.Fatal("the writes do not end")
}

func TestTheLeaderReadsADatabaseOfFormat1(t *testing.T) {
	s := openSample(t, "../../agent/localswitch/testdata/format-1-v0.6.0/kvnet-conf.backup")
	want := []Interface{{
		Name: "kvdf61f2f8d2f0b", Bridge: "br-int", Switch: 0x0a614955, Number: 3, Plugin: true,
		ID:             "3d2e24c2-8563-47c6-a874-075702d63a77/poda08a0fcbdea",
		Pod:            "blue/virt-launcher-web-1-fpjhc/poda08a0fcbdea",
		ClusterIngress: "kv6ffec7540b524",
	}}
	got := slices.DeleteFunc(s.view().list(), func(i Interface) bool { return !i.Plugin })
	if !slices.Equal(got, want) {
		t.Errorf("the VMs' interfaces are %+v, want %+v", got, want)
	}
}

// sampleV080 is the database of a worker whose br-int was adopted. Its agent reports a tunnel source and encryption.
const sampleV080 = "testdata/format-1-v0.8.0.backup"

func bridgesOfV080(t *testing.T) []bridges.Bridge {
	return wantWith(t, bridges.Settings{DatapathType: "netdev", BFDPeers: []netip.Addr{netip.MustParseAddr("192.0.2.3")}})
}

func TestTheLeaderReadsAReleasedEncryptionReport(t *testing.T) {
	want := model.EncryptionReport{
		Step: model.EncryptionSend, PublicKey: "L+V9o0fNYkMVKNqsX7spBzD/9oSvxM/C7ZCZX1jLO3Q=",
		TunnelPorts: []uint16{4789, 6081},
		Unreachable: []netip.Addr{netip.MustParseAddr("192.0.2.3"), netip.MustParseAddr("192.0.2.12")},
	}
	testsample.RequireAllFields(t, want)
	if got := openSample(t, sampleV080).view().agent().Encryption; !reflect.DeepEqual(got, want) {
		t.Errorf("the report is %+v, want %+v", got, want)
	}
}

func TestTheLeaderReadsAReleasedReportOfUplinks(t *testing.T) {
	vlans := uplinks.VLANs{{First: 100, Last: 101}, {First: 200, Last: 200}}
	want := uplinks.Reports{
		"br0":  {Kind: uplinks.LinuxBridge, NoCarrier: true, VLANs: vlans},
		"eth1": {Kind: uplinks.Device, Shared: true, Refusal: "eth1 has the host's address"},
	}
	later := uplinks.Report{Kind: uplinks.LinuxBridge, ActiveNICs: []string{"eth0"}, VLANs: vlans, Filter: uplinks.VLANFilter{
		NICs: []string{"bond0"}, OfNICs: uplinks.VLANs{{First: 1, Last: 200}}, Untagged: uplinks.VLANs{{First: 1, Last: 1}}, Manual: true,
	}}
	blocked := uplinks.Report{Kind: uplinks.LinuxBridge, NoCarrier: true, BlockedPorts: []string{"eth0", "kvv1-br0"}}
	testsample.RequireAllFields(t, want["br0"], want["eth1"], later, blocked)
	if got := uplinks.Decode(string(testsample.Read(t, "testdata/format-1-uplinks-blocked.json")))["br0"]; !reflect.DeepEqual(got, blocked) {
		t.Errorf("the report with blocked ports is %+v, want %+v", got, blocked)
	}
	if got := uplinks.Decode(string(testsample.Read(t, "testdata/format-1-uplinks-nics.json")))["br0"]; !reflect.DeepEqual(got, later) {
		t.Errorf("the report with NICs is %+v, want %+v", got, later)
	}
	text := string(testsample.Read(t, "testdata/format-1-uplinks.json"))
	if got := uplinks.Decode(text); !reflect.DeepEqual(got, want) {
		t.Errorf("the report is %+v, want %+v", got, want)
	}

	s := openSample(t, sampleV080)
	s.transact(ovsdb.Mutate(tableRoot, []ovsdb.Mutation{insertIDs(map[string]string{"kvnet-agent-uplinks": text})}))
	if got := s.view().agent().UplinkVLANs; !reflect.DeepEqual(got, map[string]uplinks.VLANs{"br0": vlans}) {
		t.Errorf("the uplinks have the VLANs %v, want %v on br0", got, vlans)
	}
}

func TestAReleasedDatabaseNeedsNoWrite(t *testing.T) {
	steps, problems := plan(openSample(t, sampleV080).view(), cluster, bridgesOfV080(t))
	if len(steps) > 0 || len(problems) > 0 {
		t.Errorf("the leader writes %+v, and has the problems %v", steps, problems)
	}
}

func TestAReleasedLocalIPIsRemovedWithItsReport(t *testing.T) {
	s := openSample(t, sampleV080)
	expect := func(want string) {
		t.Helper()
		for _, tunnel := range []string{"vxlan", "bfd-c0000203"} {
			row := s.view().interfaces[tunnel]
			got, _ := row.Key("options", "local_ip")
			if marked := row.HasExternalID("kvnet-local-ip"); got != want || marked != (want != "") {
				t.Errorf("%s has the local_ip %q, want %q; it is marked: %t", tunnel, got, want, marked)
			}
		}
	}
	expect("192.0.2.11")
	s.transact(ovsdb.Mutate(tableRoot, []ovsdb.Mutation{{Column: "external_ids", Mutator: "delete", Value: ovsdb.Of("kvnet-agent-tunnel-source")}}))
	s.settle(bridgesOfV080(t))
	expect("")
}

func TestReleasedFlowTablesAreRemovedFromAnAdoptedBridge(t *testing.T) {
	s := openSample(t, sampleV080)
	expect := func(want int) {
		t.Helper()
		if got, _ := s.view().bridges["br-int"].Value("flow_tables").(ovsdb.Map); len(got) != want {
			t.Errorf("br-int has the flow tables %v, want %d", got, want)
		}
	}
	expect(4)
	s.settle(nil)
	expect(0)
}
