package kubernetes

import (
	"fmt"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
)

// This file has the names of petasus-ai/onos-sona, a fork of ONOS.

func TestPhysnetNameIsThePhysicalNetwork(t *testing.T) {
	for fields, want := range map[string]string{`,"physnetName":"dmz"`: "dmz", `,"physnetName":"dmz","physicalNetwork":"lan"`: "lan", `,"physnetName":""`: ""} {
		o := one(t, strings.Replace(definitionText("blue", "servers", 10, fields, "kvnet"), `"VXLAN","segmentId":10`, `"FLAT"`, 1))
		wantEqual(t, "the complaint about "+fields, o.Complaint(), "")
		wantEqual(t, fields, o.Wanted.Apply(nil).(*model.Network).PhysicalNetwork, want)
	}
}

func TestTunnelConfigIsTheDataIP(t *testing.T) {
	node := func(config string) *source.Object {
		return one(t, fmt.Sprintf(`{kind: Node, metadata: {name: w1, annotations: {sonaproject.github.io/data-ip: 10.0.0.1, sonaproject.github.io/tunnel-config: '%s'}},
			status: {addresses: [{type: InternalIP, address: 192.168.0.11}]}}`, config))
	}
	wantEqual(t, "the data IP", node(`{"ip":"10.0.0.77"}`).Wanted.Apply(nil).(*model.Node).DataIP, "10.0.0.77")
	for config, want := range map[string]string{
		`{"ip":"10.0.0"}`:               `tunnel-config: ip: "10.0.0" is not the IP address of a host`,
		`{"address":"10.0.0.77"}`:       `tunnel-config: ip: "" is not the IP address of a host`,
		`10.0.0.77`:                     "tunnel-config: not the JSON that is expected",
		`{"ip":"10.0.0.77","mtu":1400}`: "tunnel-config: mtu is not read",
	} {
		if got := node(config).Complaint(); !strings.Contains(got, want) {
			t.Errorf("%s: the complaint is %q, want %q", config, got, want)
		}
	}
}

func TestAnEventNamesTheKindAsItsObjectSpellsIt(t *testing.T) {
	o, err := source.FloatingIPs.Read([]byte(`{"kind":"FloatingIp","metadata":{"name":"web"}}`))
	if err != nil {
		t.Fatal(err)
	}
	wantEqual(t, "the kind", eventAbout(o, reasonNotAsWanted, o.Complaint()).Kind, "FloatingIp")
}
