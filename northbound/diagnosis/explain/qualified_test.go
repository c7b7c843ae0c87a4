package explain

import (
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis/vmname"
)

func TestTraceTakesAndShowsNamespaceAndName(t *testing.T) {
	s := newSite(model.NetworkVXLAN)
	s.a.VMName, s.a.Origin = "web", model.Origin{Kind: "VirtualMachine", Namespace: "blue"}
	s.b.VMName, s.b.Origin = "web", model.Origin{Kind: "VirtualMachine", Namespace: "green"}
	sources := s.sources(t)
	got, err := Trace(t.Context(), sources, api.TraceQuery{From: "blue/web", To: "green/web", Protocol: model.ProtocolICMP})
	if err != nil || !got.Works || got.Request.Sender != "VM blue/web" || !strings.Contains(got.Request.End, "arrives at VM green/web") {
		t.Errorf("%+v, %v", got, err)
	}
	for from, want := range map[string]string{"web": "(VM green/web)", "red/web": "is not a VM"} {
		if _, err := Trace(t.Context(), sources, api.TraceQuery{From: from, To: "green/web"}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("from %s: error %v, want %q", from, err, want)
		}
	}
}

func TestAVMFromAFileIsInTheNamespaceOfItsNetwork(t *testing.T) {
	db := state.New()
	var ports []model.Object
	for i, network := range []string{"blue/front", "red/front", "plain"} {
		ports = append(ports, &model.Port{MAC: model.MAC{2, 0, 0, 0, 0, byte(i)}, VMName: "web", NetworkID: network})
	}
	if err := db.Replace(1, ports); err != nil {
		t.Fatal(err)
	}
	if got := vmname.Ports(db.Snapshot(), "red/web"); len(got) != 1 || got[0].NetworkID != "red/front" {
		t.Errorf("red/web means %v", got)
	}
	if _, err := vmname.One("from", "web", vmname.Ports(db.Snapshot(), "web")); err == nil || !strings.Contains(err.Error(), "(VM blue/web)") {
		t.Errorf("the ambiguous name gives %v", err)
	}
}

func TestTraceTakesAMACInAnyForm(t *testing.T) {
	got, err := Trace(t.Context(), newSite(model.NetworkVXLAN).sources(t), api.TraceQuery{From: "02-00-00-00-01-01", To: "0200.0000.0102", Protocol: model.ProtocolICMP})
	if err != nil || !got.Works {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestTraceChoosesTheInterfaceThatFits(t *testing.T) {
	s := newSite(model.NetworkVXLAN)
	s.network.DefaultRoute = true
	s.network.ClusterIngress = true
	s.b.Origin = model.Origin{Kind: "VirtualMachine", Namespace: "blue", Part: "app"}
	s.add(&model.Network{ID: "storage", Type: model.NetworkVXLAN, SegmentID: "102", CIDR: "10.0.2.0/24"})
	for i, part := range []string{"disk1", "disk2"} { // their MACs sort first
		origin := s.b.Origin
		origin.Part = part
		p := &model.Port{VMName: "b", NetworkID: "storage", MAC: model.MAC{2, 0, 0, 0, 0, byte(i)}, IP: ip(10, 0, 2, 11+i)}
		p.Origin = origin
		s.add(p)
	}
	sources := s.sources(t)
	for _, c := range []struct {
		from, to, refusal string
		works             bool
	}{
		{from: "a", to: "b", works: true},
		{from: "a", to: "blue/b.app", works: true},
		{from: "b", to: "a", works: true},
		{from: "b", to: "10.0.1.11", works: true},
		{from: "b", to: "198.51.100.7"},
		{from: "a", to: "b.disk1"},
		{from: "cluster", to: "b"},
		{from: "b", to: "10.0.2.99", refusal: "(blue/b.disk2)"},
	} {
		got, err := Trace(t.Context(), sources, api.TraceQuery{From: c.from, To: c.to, Protocol: model.ProtocolICMP})
		if got.Works != c.works || (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%+v: %s, %v", c, got.Request.End, err)
		}
	}
}

func TestTraceSaysThatAVMWithTheSendersAddressIsInAnotherNetwork(t *testing.T) {
	s := newSite(model.NetworkVXLAN)
	s.add(&model.Network{ID: "other", Type: model.NetworkVXLAN, SegmentID: "102", CIDR: s.network.CIDR})
	s.add(&model.Port{VMName: "twin", NetworkID: "other", MAC: model.MAC{2, 0, 0, 0, 0, 1}, IP: s.a.IP})
	sources := s.sources(t)
	for to, want := range map[string]string{"twin": "twin is in another network", "a": "is the sender's own address"} {
		if _, err := Trace(t.Context(), sources, api.TraceQuery{From: "a", To: to}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("to %s: error %v, want %q", to, err, want)
		}
	}
}

func TestANamespaceBeforeAnIDWithoutOneMeansThatTenantsObject(t *testing.T) {
	fixed := ip(10, 0, 1, 5)
	vm := "vm"
	db := state.New()
	if err := db.Replace(1, []model.Object{
		&model.Network{ID: "blue/app", Type: model.NetworkVXLAN, SegmentID: "101", CIDR: "10.0.1.0/24"},
		&model.Port{VMName: vm, NetworkID: "blue/app", MAC: model.MAC{2, 0, 0, 0, 0, 1}, IP: fixed},
		&model.Router{Name: "shared", Internal: []string{"blue/app"}},
		&model.LoadBalancer{Name: "front", NetworkID: "blue/app", VIP: ip(10, 0, 1, 100)},
		&model.LoadBalancer{Name: "green/front", NetworkID: "green/app", VIP: ip(10, 0, 2, 100)},
		&model.FloatingIP{ID: "own", RouterName: "blue/edge", FloatingIP: ip(192, 0, 2, 1)},
		&model.FloatingIP{ID: "public", RouterName: "shared", FloatingIP: ip(192, 0, 2, 2), VMName: &vm, FixedIP: fixed},
	}); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"blue/front": "10.0.1.100", "green/front": "10.0.2.100", "blue/own": "192.0.2.1", "blue/public": "192.0.2.2"} {
		if got, _, err := destination(db.Snapshot(), name, machine{}, model.IPv4); err != nil || got.String() != want {
			t.Errorf("%s means %s, %v; want %s", name, got, err, want)
		}
	}
	for _, name := range []string{"red/front", "red/own", "red/public", "/own"} {
		if got, _, err := destination(db.Snapshot(), name, machine{}, model.IPv4); err == nil {
			t.Errorf("%s means %s, which is another tenant's", name, got)
		}
	}
}
