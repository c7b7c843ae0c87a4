package source_test

import (
	"fmt"
	"strings"
	"testing"
)

func TestAConfigurationThatDoesNotFitItsNetworkIsSaidSo(t *testing.T) {
	for _, o := range recorded(t, "networks.yaml") {
		if len(o.Warnings) > 0 {
			t.Errorf("%s: %q", o, o.Warnings)
		}
	}
	const definition = `
kind: NetworkAttachmentDefinition
metadata:
  name: n
  annotations:
    network-config: '{"type":"%s","segmentId":"100","mtu":1500,"gatewayIp":"10.0.0.1","cidr":"10.0.0.0/24","ipPool":{"start":"10.0.0.2","end":"10.0.0.9"}}'
spec: {config: '%s'}
`
	const shared = `GENEVE","dedicatedBridge":false,"name":"n` // goes between the quotes of type
	for _, c := range []struct{ kind, config, want string }{
		{"VXLAN", `{"type":"ovs","bridge":"br-int-000064","vlan":0}`, ""},
		{"VXLAN", `{"type":"ovs","bridge":"br-int","vlan":0}`, ""},
		{"VXLAN", `{"type":"ovs","bridge":"br-int-000065","vlan":0}`, `names the bridge "br-int-000065", and VMs of the network belong to br-int-000064 or br-int`},
		{"VXLAN", `{"type":"ovs","bridge":"br-int","vlan":100}`, "has vlan 100, but VMs of a VXLAN network get no traffic on br-int"},
		{"VLAN", `{"type":"ovs","bridge":"br-int-000064","vlan":100}`, `names the bridge "br-int-000064", and VMs of the network belong to br-int`},
		{shared, `{"type":"ovs","bridge":"br-int","vlan":0}`, ""},
		{shared, `{"type":"ovs","bridge":"br-int-000064","vlan":0}`, "is not created because dedicatedBridge is false: use br-int"},
		{"VLAN", `{"type":"ovs","bridge":"br-int","vlan":0}`, "has vlan 0, and the network has 100"},
		{"FLAT", `{"type":"ovs","bridge":"br-int"}`, "has no vlan: VMs reach all VLANs of the bridge; it has to be 0"},
		{"FLAT", `{"type":"ovs","bridge":"br-int","vlan":0,"ipam":{"type":"host-local"}}`, "has ipam"},
		{"FLAT", `{"plugins":[{"type":"ovs","bridge":"br-int","vlan":1},{"type":"tuning"}]}`, "has vlan 1"},
		{"VLAN", `{"type":"ovs","bridge":"br-int","vlan":100,"trunk":[{"id":7}]}`, "has trunk, so ovs-cni ignores vlan"},
		{"FLAT", `{"type":"ovs","bridge":"br-int","vlan":0,"mtu":1400}`, "gives pods the mtu 1400, so larger packets are lost: set mtu to 1500"},
		{"FLAT", `{"type":"ovs","bridge":"br-int","vlan":0,"mtu":9000}`, ""},
		{"VXLAN", `{"type":"kvnet"}`, ""},
		{"VLAN", `{"plugins":[{"type":"kvnet","mtu":1500},{"type":"tuning"}]}`, ""},
		{"VXLAN", `{"type":"kvnet","mtu":9000}`, "has mtu 9000, and the network has 1500"},
		{"VXLAN", `{"type":"kvnet","bridge":"br-int"}`, "which the plugin kvnet refuses"},
		{"FLAT", `{"type":"bridge"}`, ""},
		{"FLAT", `br-int`, "is not the JSON"},
	} {
		o := one(t, fmt.Sprintf(definition, c.kind, c.config))
		got := o.Complaint()
		if o.Wanted == nil || (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s %s: %q, want %q", c.kind, c.config, got, c.want)
		}
	}
}
