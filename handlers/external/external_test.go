package external_test

import (
	"net/netip"
	"strings"
	"testing"

	"kvnet/handlers/external"
	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
)

const ofR1 = "metadata=0xfa000000000a"

// want expects one rule that contains all parts.
func want(l *handlertest.Lab, parts ...string) {
	l.T.Helper()
	lines := l.Lines("")
	for _, line := range lines {
		all := true
		for _, part := range parts {
			all = all && strings.Contains(line, part)
		}
		if all {
			return
		}
	}
	l.T.Errorf("no rule with %q in\n\t%s", parts, strings.Join(lines, "\n\t"))
}

// secondRouter adds r2 with the SNAT address 172.16.0.102.
func secondRouter(l *handlertest.Lab, gateway, network string) {
	r := handlertest.Router("r2", "net2")
	r.MAC[5]++
	r.External = &model.External{IPText: "172.16.0.102", NetworkID: network}
	l.Put(r)
	l.Complete("r2", gateway, 2)
}

func TestPacketsLeaveAndArriveWithTheTagOfTheExternalNetwork(t *testing.T) {
	l := handlertest.NewCloud(t, external.New())
	want(l, "a1 table=94,", ofR1, `actions=load:0xffff->NXM_OF_IN_PORT[],output:"int-to-external"`)
	l.Put(handlertest.Network(model.NetworkVLAN, "ext-net", "100", "172.16.0.0/24"))
	want(l, "a1 table=94,", ofR1, `actions=push_vlan:0x8100,set_field:4196->vlan_vid,load:0xffff->NXM_OF_IN_PORT[],output:"int-to-external"`)
	want(l, "a1 table=93,", "set_field:4196->vlan_vid")
	want(l, "a1 table=0,", "dl_vlan=100,", "goto_table:5")
	l.Put(handlertest.Network(model.NetworkVLAN, "ext-net", "x", "172.16.0.0/24"))
	l.Want("nothing leaves without the tag that it needs", "", "")
}

func TestOnlyHostsOfTheExternalPrefixAreLearnedAndAskedFor(t *testing.T) {
	l := handlertest.NewCloud(t, external.New())
	for _, line := range l.Lines("") {
		if strings.Contains(line, "resubmit(,96)") && !strings.Contains(line, "table=96,") && (!strings.Contains(line, `in_port="int-to-external"`) || !strings.Contains(line, "=172.16.0.0/24,")) {
			t.Errorf("it learns from others: %s", line)
		}
	}
	want(l, "a1 table=0,", "arp_spa=172.16.0.0/24,", "resubmit(,96)")
	want(l, "a1 table=96,", "learn(", "load:NXM_NX_ARP_SHA[]->")
	want(l, "a1 table=90,", ofR1, "nw_dst=172.16.0.0/24,", "goto_table:91")
	want(l, "a1 table=92,", ofR1, ",resubmit(,95),clone(resubmit(,94)),", "goto_table:250")
	want(l, "a1 table=91,priority=300,", "reg7=0xac100001", "actions=goto_table:94") // the upstream router
}

func TestOwnAddressesAreKnownOnEveryGatewayOfTheNetwork(t *testing.T) {
	l := handlertest.NewCloud(t, external.New())
	p := handlertest.Port(0x11, "net1", "10.10.0.11", "c1")
	p.VMName = "vm"
	l.Put(p, &model.FloatingIP{ID: "f", RouterName: "r1", FloatingIP: netip.MustParseAddr("172.16.0.150"), FixedIP: p.IP, VMName: &p.VMName})
	secondRouter(l, "gw2", "ext-net")
	want(l, "a1 table=91,", "reg7=0xac100064", "actions=clone(ct(zone=32768),resubmit(,93))")
	want(l, "a1 table=91,", "reg7=0xac100096", "actions=ct(table=93,")
	want(l, "a2 table=91,", "reg7=0xac100064", "actions=set_field:fe:00:00:00:00:02->eth_dst,goto_table:94")
	want(l, "a2 table=91,", "reg7=0xac100096", "actions=set_field:fa:16:3e:00:00:11->eth_dst,goto_table:94")

	l.Complete("r1", "gw2", 1)
	want(l, "a2 table=91,", "reg7=0xac100096", "actions=ct(table=93,")
	l.HasNot("the former gateway", "a1 table=")
}

func TestTheLengthIsCheckedOnlyWhereAnInternalNetworkHasALargerMTU(t *testing.T) {
	l := handlertest.NewCloud(t, external.New())
	mtu := func(id string, mtu int32) {
		n := *l.DB.Snapshot().Network(id)
		n.MTU = mtu
		l.Put(&n)
	}
	mtu("ext-net", 1500)
	mtu("flat1", 1500)
	l.HasNot("equal MTUs", "check_pkt_larger")
	mtu("flat1", 9000)
	want(l, "a1 table=88,", ofR1, "check_pkt_larger(1514)")
}

// Two owners that want different actions for one match conflict, and one of them loses its rule.
func TestTwoFLATExternalNetworksOnOneGatewayShareRulesOnlyOnOneUplink(t *testing.T) {
	for physical, links := range map[string]int{"external": 1, "second": 2} {
		l := handlertest.NewCloud(t, external.New())
		gw, n := handlertest.Node(model.NodeGateway, "gw1", 1), handlertest.Network(model.NetworkFLAT, "ext-2", "", "172.16.0.0/24")
		gw.PhysIntfs, n.PhysicalNetwork = []model.PhysicalIntf{{Network: "external"}, {Network: "second"}}, physical
		l.Put(gw, n)
		secondRouter(l, "gw1", "ext-2")
		actions, reentries := map[string]string{}, 0
		for _, line := range l.Lines("") {
			match, does, _ := strings.Cut(line, ",actions=")
			other, taken := actions[match]
			if taken && other != does {
				t.Errorf("%s: %s does %s and %s", physical, match, other, does)
			}
			if !taken && strings.HasPrefix(match, "a1 table=93,") {
				reentries++
			}
			actions[match] = does
		}
		if reentries != links {
			t.Errorf("%s: the gateway has %d links, want %d", physical, reentries, links)
		}
	}
}
