package source_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
)

// nodeWith is a Kubernetes node at 192.0.2.1 with more metadata and spec.
func nodeWith(t *testing.T, more string) *source.Object {
	return one(t, `
kind: Node
status: {addresses: [{type: InternalIP, address: 192.0.2.9}, {type: Hostname, address: worker-01}, {type: InternalIP, address: 192.0.2.1}]}
`+more)
}

func TestNodesAreReadFromTheirAnnotations(t *testing.T) {
	list := recorded(t, "nodes.yaml")
	const bridges = `"integrationBridge":"%s","tunnelBridge":"%s","phyIntfs":[{"network":"external","intf":"eth1","physBridgeId":"%s"}]`
	for i, want := range []string{
		`{"hostname":"w1","type":"WORKER","managementIp":"192.168.0.11","dataIp":"10.0.0.1",` + bridges + `}`,
		`{"hostname":"w2","type":"WORKER","managementIp":"192.168.0.12","dataIp":"10.0.0.2",` + bridges + `}`,
		`{"hostname":"gw1","type":"GATEWAY","managementIp":"192.168.0.13","dataIp":"10.0.0.3",` + bridges + `,"gatewayBridgeName":"external"}`,
	} {
		name := list[i].Name
		want = fmt.Sprintf(want, model.BridgeDeviceID("br-int-"+name), model.BridgeDeviceID("br-tun-"+name), model.BridgeDeviceID("externaleth1"+name))
		if got := stored(t, list[i]); got != want {
			t.Errorf("%s:\n%s\nwant\n%s", list[i], got, want)
		}
	}
}

func TestWhichNodesHaveANetwork(t *testing.T) {
	const named = "metadata: {name: worker-01, "
	const noVMs = "}\nspec: {taints: [{key: node-role.kubernetes.io/%s, effect: NoSchedule}]}"
	for name, c := range map[string]struct {
		more string
		want model.NodeType // empty: it is no node of kvnet's
	}{
		"a plain one, in both networks by its InternalIP": {named + "}", model.NodeWorker},
		"a master that VMs are kept away from":            {named + `labels: {node-role.kubernetes.io/master: ""}` + fmt.Sprintf(noVMs, "master"), ""},
		"one of today's control planes":                   {named + `labels: {node-role.kubernetes.io/control-plane: ""}` + fmt.Sprintf(noVMs, "control-plane"), ""},
		"a dedicated control plane of RKE2":               {named + `labels: {node-role.kubernetes.io/control-plane: "true"}}` + "\nspec: {taints: [{key: CriticalAddonsOnly, effect: NoExecute}]}", ""},
		"a worker for critical add-ons":                   {named + "}\nspec: {taints: [{key: CriticalAddonsOnly, effect: NoExecute}]}", model.NodeWorker},
		"a control plane that runs VMs, too":              {named + `labels: {node-role.kubernetes.io/control-plane: ""}}`, model.NodeWorker},
		"a label without a slash":                         {named + `labels: {node-role.kubernetes.io: master}}`, model.NodeWorker},
		"a gateway of the control plane": {named + `labels: {node-role.kubernetes.io/master: ""}, annotations: {sonaproject.github.io/gateway-config: '{"gatewayBridgeName":"external"}'}` +
			fmt.Sprintf(noVMs, "master"), model.NodeGateway},
		"one that is being drained and still has VMs": {named + "}\nspec: {taints: [{key: kubevirt.io/drain, value: draining, effect: NoSchedule}]}", model.NodeWorker},
	} {
		o := nodeWith(t, c.more)
		if o.Err != nil {
			t.Errorf("%s: %v", name, o.Err)
			continue
		}
		var got model.NodeType
		if o.Wanted != nil {
			n := o.Wanted.Apply(nil).(*model.Node)
			if got = n.Type; n.ManagementIP.String() != "192.0.2.1" || n.DataIP != n.ManagementIP {
				t.Errorf("%s: %+v, want the last InternalIP for both addresses", name, n)
			}
		}
		if got != c.want {
			t.Errorf("%s: type %q, want %q", name, got, c.want)
		}
	}
}

func TestPhysicalBridgesHaveTheIDsOfONOS(t *testing.T) {
	o := nodeWith(t, `metadata: {name: worker-01, annotations: {sonaproject.github.io/physnet-config: '[{"network":"physnet","interface":"eth1"},{"network":"b","interface":"eth2","physBridgeId":"of:00000000000000a1"}]'}}`)
	n := o.Wanted.Apply(nil).(*model.Node)
	if n.PhysIntfs[0].PhysBridge != "of:00000000d880408d" || n.PhysIntfs[1].PhysBridge != "of:00000000000000a1" {
		t.Errorf("%+v", n.PhysIntfs)
	}
}

func TestANodeThatCannotBeHadIsRefusedWithFieldAndReason(t *testing.T) {
	for more, want := range map[string]string{
		`sonaproject.github.io/data-ip: "10.0.0"`:                  `data-ip: "10.0.0" is not the IP address`,
		`sonaproject.github.io/gateway-config: '{}'`:               "gatewayBridgeName is missing",
		`sonaproject.github.io/gateway-config: '{"runVMs":"yes"}'`: "runVMs",
		`sonaproject.github.io/gateway-config: '{"gatewayBridgeName":"gw","runVMs":true}', sonaproject.github.io/physnet-config: '[{"network":"gw","interface":"e1"}]'`: "br-gw",
		`sonaproject.github.io/gateway-config: 'external'`:                      "not the JSON that is expected",
		`sonaproject.github.io/physnet-config: '[{"network":"a","intf":"e1"}]'`: "element 0 needs network and interface",
	} {
		o := nodeWith(t, "metadata: {name: w, annotations: {"+more+"}}")
		if o.Wanted != nil || o.Err == nil || !strings.Contains(o.Err.Error(), want) {
			t.Errorf("%s: error %v, want %q", more, o.Err, want)
		}
	}
	if o := one(t, "kind: Node\nmetadata: {name: w}"); o.Err == nil || !strings.Contains(o.Err.Error(), "InternalIP") {
		t.Errorf("error %v, want that there is no address", o.Err)
	}
}

func TestANodeHasTheInternalIPOfThePreferredFamily(t *testing.T) {
	const ipv4, ipv6, annotated = "192.0.2.1", "2001:db8::1", "198.51.100.1"
	for _, c := range []struct {
		addresses         []string
		byDefault, asIPv6 string
	}{
		{[]string{ipv4}, ipv4, ipv4},
		{[]string{ipv6}, ipv6, ipv6},
		{[]string{ipv4, ipv6}, ipv4, ipv6},
		{[]string{ipv6, ipv4}, ipv4, ipv6},
		{[]string{"2001:db8::9", ipv6, ipv4, "nonsense"}, ipv4, ipv6},
	} {
		for annotations, dataIP := range map[string]string{"{}": "", "{sonaproject.github.io/data-ip: " + annotated + "}": annotated} {
			text := "kind: Node\nmetadata: {name: w, annotations: " + annotations + "}\nstatus:\n  addresses:"
			for _, address := range c.addresses {
				text += fmt.Sprintf("\n  - {type: InternalIP, address: %q}", address)
			}
			o := one(t, text)
			for _, want := range []string{c.byDefault, c.asIPv6} {
				if n := o.Wanted.Apply(nil).(*model.Node); n.ManagementIP.String() != want || n.DataIP.String() != cmp.Or(dataIP, want) {
					t.Errorf("%s, %s: %+v, want %s", c.addresses, annotations, n, want)
				}
				o.PreferIPv6()
			}
		}
	}
}
