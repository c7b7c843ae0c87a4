package cli

import (
	"net/netip"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/northbound/api"
)

// knownNetwork is the network "n" that planned lets objects refer to.
var knownNetwork = &model.Network{ID: "n", Type: model.NetworkFLAT, CIDR: "10.10.0.0/24", GatewayIP: netip.MustParseAddr("10.10.0.1")}

// shortForms are files, with the object that each stands for.
var shortForms = map[string]string{
	"{name: a, cidr: 10.1.0.0/24}": `{"networkId":"a","type":"VXLAN","name":"a","mtu":1450,"gatewayIp":"10.1.0.1","defaultRoute":true,"cidr":"10.1.0.0/24","segmentId":"auto","ipPool":{"start":"10.1.0.2","end":"10.1.0.254"}}`,
	"{networkId: a, cidr: 10.1.0.0/24, physicalNetwork: p, gatewayIp: 10.1.0.254, ipPool: {start: 10.1.0.100}}": `{"networkId":"a","type":"FLAT","name":"a","mtu":1500,"gatewayIp":"10.1.0.254","defaultRoute":true,"cidr":"10.1.0.0/24","ipPool":{"start":"10.1.0.100","end":"10.1.0.253"},"physicalNetwork":"p"}`,
	"{name: a, cidr: 10.1.0.0/30, physicalNetwork: p, segmentId: 7}":                                            `{"networkId":"a","type":"VLAN","name":"a","mtu":1500,"gatewayIp":"10.1.0.1","defaultRoute":true,"cidr":"10.1.0.0/30","segmentId":"7","ipPool":{"start":"10.1.0.2","end":"10.1.0.2"},"physicalNetwork":"p"}`,

	"{name: r, external: n}": `{"name":"r","enableSnat":false,"mac":"auto","external":[{"ip":"auto","network":"n"}],"peerRouter":{"ip":"10.10.0.1"}}`,
	"{name: r, mac: 02:00:00:00:00:01, external: {network: n, ip: 10.10.0.7}}": `{"name":"r","enableSnat":false,"mac":"02:00:00:00:00:01","external":[{"ip":"10.10.0.7","network":"n"}]}`,

	"security-groups: [{name: g, rules: [{direction: egress}, {direction: egress, id: egress-0}]}]": `{"id":"g","name":"g","rules":[{"id":"egress-0-2","securityGroupId":"g","direction":"egress"},{"id":"egress-0","securityGroupId":"g","direction":"egress"}]}`,

	"{vmName: vm, networkId: n, macAddress: 02:00:00:00:00:01}": `{"vmName":"vm","networkId":"n","macAddress":"02:00:00:00:00:01","securityGroups":[]}`,
	"{name: l, networkId: n, members: [10.10.0.9]}":             `{"name":"l","vip":"auto","networkId":"n","members":["10.10.0.9"]}`,
	"{vmName: vm, routerName: r, networkName: n}":               `{"id":"vm","routerName":"r","networkName":"n","floatingIp":"auto","vmName":"vm"}`,
}

func TestDefaults(t *testing.T) {
	for short, want := range shortForms {
		if got, _, err := planned(short); err != nil || got != want+"\n" {
			t.Errorf("%s\ngives %s%v\nwant  %s", short, got, err, want)
		}
	}
	for short, want := range map[string]struct {
		kind   string
		dataIP bool
	}{
		"{hostname: w, managementIp: 127.0.0.1}":                                           {"WORKER", true},
		"{hostname: w, managementIp: 127.0.0.1, gatewayBridgeName: p}":                     {"GATEWAY", true},
		"{hostname: w, managementIp: 127.0.0.1, gatewayBridgeName: p, enableGateway: yes}": {"WORKER", true},
		"{hostname: w, managementIp: 127.0.0.1, gatewayBridgeName: p, enableGateway: no}":  {"WORKER", true},
		"{hostname: w, managementIp: 127.0.0.1, type: master}":                             {"MASTER", false},
	} {
		if got, _, err := planned(short); err != nil || !strings.Contains(got, want.kind) || strings.Contains(got, "dataIp") != want.dataIP {
			t.Errorf("%s gives %s%v", short, got, err)
		}
	}
}

func TestAFileDecidesWhetherAStoredNodeIsCombined(t *testing.T) {
	const node = "{hostname: w, managementIp: 127.0.0.1, gatewayBridgeName: p"
	const dedicated, combined = node + "}", node + ", enableGateway: true}"
	apply := func(file string, stored any) change {
		t.Helper()
		m, err := ReadManifest([]string{"-"}, strings.NewReader(file), nil)
		if err != nil {
			t.Fatal(err)
		}
		c, err := nodes.store.plan(m.objects[0], stored, nil)
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	for _, c := range []struct {
		first, second, result string
		vms, routers          bool
	}{
		{combined, combined, unchanged, true, true},
		{dedicated, combined, configured, true, true},
		{combined, dedicated, configured, false, true},
		{combined, node + ", type: GATEWAY}", configured, false, true},
		{dedicated, node + ", enableGateway: false}", configured, true, false},
	} {
		got := apply(c.second, apply(c.first, nil).after)
		if n := got.after.(*api.Node).Model(); got.result != c.result || n.RunsVMs() != c.vms || n.IsGateway() != c.routers {
			t.Errorf("%s after %s: %s, %+v", c.second, c.first, got.result, n)
		}
	}
}

func TestTheDefaultMTUOfAFileFollowsTheCluster(t *testing.T) {
	const routed, plain = "{name: a, cidr: 10.1.0.0/24}", "{name: a, plain: true}"
	for _, c := range []struct {
		file                  string
		cluster, stored, want int32
	}{
		{routed, 1430, 0, 1430},
		{plain, 1338, 0, 1334},
		{"{name: a, cidr: 10.1.0.0/24, physicalNetwork: p, ipPool: 10.1.0.5-10.1.0.9}", 1430, 0, 1500},
		{"{name: a, cidr: 10.1.0.0/24, mtu: 1430}", 1430, 1450, 1430},
		// An earlier default is not lowered under running guests.
		{routed, 1390, 1450, 1450},
		{plain, 1338, 1426, 1426},
		// Any other value returns to the default.
		{routed, 1430, 8000, 1430},
		{routed, 1450, 1390, 1450},
	} {
		m, err := ReadManifest([]string{"-"}, strings.NewReader(c.file), nil)
		if err != nil {
			t.Fatal(err)
		}
		p := emptyPlanner()
		p.defaults = func() (*api.Defaults, error) { return &api.Defaults{TunnelMTU: c.cluster}, nil }
		got, err := networks.store.plan(m.objects[0], nil, p)
		if err == nil && c.stored != 0 {
			stored := got.after.(*api.Network)
			stored.MTU, stored.SegmentID = &c.stored, new("7")
			got, err = networks.store.plan(m.objects[0], stored, p)
		}
		if err != nil {
			t.Fatal(err)
		}
		if mtu := *got.after.(*api.Network).MTU; mtu != c.want {
			t.Errorf("%+v: the MTU is %d", c, mtu)
		}
	}
}
