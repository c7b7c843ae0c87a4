package source_test

import (
	"fmt"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
)

// networkWith is a definition whose network has the fields beside those of a FLAT one; a later
// field of one name counts.
func networkWith(t *testing.T, fields string) *source.Object {
	return one(t, fmt.Sprintf(`
kind: NetworkAttachmentDefinition
metadata:
  name: n
  namespace: default
  annotations:
    network-config: '{"type":"FLAT","mtu":1500,"gatewayIp":"10.0.0.1","cidr":"10.0.0.0/24","ipPool":{"start":"10.0.0.2","end":"10.0.0.9"}%s}'
`, fields))
}

func TestNetworksAreReadFromTheirAnnotation(t *testing.T) {
	list := recorded(t, "networks.yaml")
	for i, want := range []string{
		`{"id":"tenant-a","type":"VXLAN","name":"tenant-a","mtu":1450,"segmentId":"1000","gatewayIp":"10.10.0.1","defaultRoute":true,` +
			`"cidr":"10.10.0.0/24","hostRoutes":[{"destination":"192.168.50.0/24","nexthop":"10.10.0.5"}],` +
			`"ipPool":{"start":"10.10.0.10","end":"10.10.0.99"},"dnses":["10.10.0.2"],"strict":true}`,
		`{"id":"office","type":"VLAN","name":"office","mtu":1500,"segmentId":"100","gatewayIp":"192.168.100.1","defaultRoute":false,` +
			`"cidr":"192.168.100.0/24","ipPool":{"start":"192.168.100.10","end":"192.168.100.99"},"strict":true}`,
		`{"id":"external","type":"FLAT","name":"external","mtu":1500,"gatewayIp":"172.16.0.1","defaultRoute":true,` +
			`"cidr":"172.16.0.0/24","ipPool":{"start":"172.16.0.10","end":"172.16.0.99"},"strict":true}`,
		"nothing", // SR-IOV
	} {
		if got := stored(t, list[i]); got != want {
			t.Errorf("%s:\n%s\nwant\n%s", list[i], got, want)
		}
	}
}

func TestNetworksAreReadAsLenientlyAsByONOS(t *testing.T) {
	network := func(fields string) *model.Network {
		o := networkWith(t, fields)
		if o.Err != nil {
			t.Fatalf("%s: %v", fields, o.Err)
		}
		return o.Wanted.Apply(nil).(*model.Network)
	}
	if n := network(""); n.DefaultRoute || n.ID != "n" || n.Name != "n" {
		t.Errorf("%+v: want no default route, and the name of the definition", n)
	}
	if n := network(`,"type":"vlan","segmentId":"7"`); n.Type != model.NetworkVLAN {
		t.Errorf("type %s, want VLAN", n.Type)
	}
	if n := network(`,"type":"VLAN","segmentId":7`); n.SegmentID != "7" {
		t.Errorf("segmentId %q, want that of the number", n.SegmentID)
	}
	if n := network(`,"hostRoutes":[{"destination":"","nexthop":"10.0.0.3"},{"destination":"10.1.0.0/16"},{"destination":"10.2.0.0/16","nexthop":"10.0.0.3"}],"dnses":["","10.0.0.4"]`); len(n.HostRoutes) != 1 || len(n.DNSes) != 1 {
		t.Errorf("routes %v, name servers %v: want one of each, and the empty ones passed over", n.HostRoutes, n.DNSes)
	}
	if n := network(`,"type":"GRE","segmentId":7,"physicalNetwork":"lan","dedicatedBridge":false,"dhcp":false`); n.PhysicalNetwork != "lan" || n.HasDedicatedBridge() || n.ServesDHCP() {
		t.Errorf("%+v: want physical network lan, no bridge and no DHCP", n)
	}
	if n := network(`,"networkId":"other","name":"other"`); n.ID != "n" || n.Name != "n" {
		t.Errorf("%+v: want the name of the definition", n)
	}
}

func TestANetworkThatCannotBeHadIsRefusedWithFieldAndReason(t *testing.T) {
	for fields, want := range map[string]string{
		`,"type":"TOKENRING"`:     `type "TOKENRING" is not one of`,
		`,"type":"VXLAN"`:         "segmentId is required",
		`,"mtu":null`:             "mtu is required",
		`,"gatewayIp":""`:         "gatewayIp is not an IP address",
		`,"dhcp":"off"`:           "dhcp is a string, true or false is needed",
		`,"cidr":null`:            "cidr is required",
		`,"ipPool":{"start":"x"}`: "ipPool.start is not an IP address",
		`,`:                       "not the JSON that is expected",
	} {
		o := networkWith(t, fields)
		if o.Wanted != nil || o.Err == nil || !strings.Contains(o.Err.Error(), "annotation network-config: ") || !strings.Contains(o.Err.Error(), want) {
			t.Errorf("%s: error %v, want one about the annotation with %q", fields, o.Err, want)
		}
	}
}
