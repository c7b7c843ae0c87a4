package bridges

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"kvnet/internal/test/testseed"
	"kvnet/model"
)

func node(kind model.NodeType, interfaces ...string) *model.Node {
	n := &model.Node{
		Hostname: "w1", Type: kind, ManagementIP: netip.MustParseAddr("192.0.2.11"), DataIP: netip.MustParseAddr("192.0.2.11"),
		IntegrationBridge: model.BridgeDeviceID("br-int-w1"), TunnelBridge: model.BridgeDeviceID("br-tun-w1"),
	}
	for _, i := range interfaces {
		network, intf, _ := strings.Cut(i, "=")
		n.PhysIntfs = append(n.PhysIntfs, model.PhysicalIntf{Network: network, Intf: intf, PhysBridge: model.BridgeDeviceID(network + intf + "w1")})
	}
	return n
}

func network(id string, t model.NetworkType, segment string, created int64) *model.Network {
	return &model.Network{Meta: model.Meta{Created: created}, ID: id, Type: t, SegmentID: segment}
}

func withoutBridge(n *model.Network) *model.Network {
	n.DedicatedBridge = new(bool)
	return n
}

// text writes bridges as lines: name, datapath id, number of controllers, ports.
func text(all []Bridge) string {
	var b strings.Builder
	for _, x := range all {
		id := "any"
		if x.DPID != 0 {
			id = x.DPID.String()
		}
		fmt.Fprintf(&b, "%s %s controllers=%d snooping=%t:", x.Name, id, len(x.Controllers), x.Snooping)
		for _, p := range x.Ports {
			switch p.Type {
			case "":
				fmt.Fprintf(&b, " %s", p.Name)
			case "patch":
				fmt.Fprintf(&b, " %s>%s", p.Name, p.Peer)
			default:
				fmt.Fprintf(&b, " %s(%s)", p.Name, p.Type)
			}
			if p.Protected {
				b.WriteString("(protected)")
			}
		}
		b.WriteByte('\n')
	}
	return b.String()
}

var settings = Settings{Controllers: []string{"tcp:192.0.2.2:6653", "tcp:192.0.2.1:6653"}, DatapathType: "netdev"}

func TestNodeHasTheBridgesOfItsType(t *testing.T) {
	networks := []*model.Network{
		network("b", model.NetworkGENEVE, "2000", 2), network("a", model.NetworkVXLAN, "1000", 1),
		network("flat", model.NetworkFLAT, "", 3), network("vlan", model.NetworkVLAN, "100", 4),
		withoutBridge(network("shared", model.NetworkVXLAN, "3000", 5)),
	}
	gateway := node(model.NodeGateway, "external=eth1")
	gateway.GatewayBridgeName = &gateway.PhysIntfs[0].Network
	combined := node(model.NodeWorker, "external=eth1", "averylongnetwork=eth2")
	combined.EnableGateway, combined.GatewayBridgeName = true, gateway.GatewayBridgeName
	for _, c := range []struct {
		name string
		node *model.Node
		want string
	}{
		{"worker", node(model.NodeWorker, "averylongnetwork=eth2"), `
br-int of:000000000a614955 controllers=2 snooping=false: int-to-tun>tun-to-int int-to-averylon>averylongnetwor(protected)
br-tun of:000000001d868277 controllers=2 snooping=false: vxlan(vxlan) geneve(geneve) tun-to-int>int-to-tun t-to-i-0003e8>i-to-t-0003e8 t-to-i-0007d0>i-to-t-0007d0
br-averylongnetwork any controllers=0 snooping=false: averylongnetwor>int-to-averylon eth2
br-int-0003e8 of:000000002b0e3cf6 controllers=2 snooping=false: i-to-t-0003e8>t-to-i-0003e8
br-int-0007d0 of:0000000031cfe4f9 controllers=2 snooping=false: i-to-t-0007d0>t-to-i-0007d0
`},
		{"gateway", gateway, `
br-int of:000000000a614955 controllers=2 snooping=false: int-to-tun>tun-to-int int-to-external>external-to-int
br-tun of:000000001d868277 controllers=2 snooping=false: vxlan(vxlan) geneve(geneve) tun-to-int>int-to-tun
br-external of:00000000032049dd controllers=2 snooping=false: external-to-int>int-to-external eth1
`},
		{"combined", combined, `
br-int of:000000000a614955 controllers=2 snooping=false: int-to-tun>tun-to-int int-to-external>external-to-int(protected) int-to-averylon>averylongnetwor(protected)
br-tun of:000000001d868277 controllers=2 snooping=false: vxlan(vxlan) geneve(geneve) tun-to-int>int-to-tun to-gw-tun>gw-to-tun t-to-i-0003e8>i-to-t-0003e8 t-to-i-0007d0>i-to-t-0007d0
br-external any controllers=0 snooping=false: external-to-int>int-to-external eth1 to-gw-external>gw-to-external
br-averylongnetwork any controllers=0 snooping=false: averylongnetwor>int-to-averylon eth2 to-gw-averylong>gw-to-averylong
br-gw of:00000000a565e8da controllers=2 snooping=false: gw-to-tun>to-gw-tun gw-to-external>to-gw-external gw-to-averylong>to-gw-averylong
br-int-0003e8 of:000000002b0e3cf6 controllers=2 snooping=false: i-to-t-0003e8>t-to-i-0003e8
br-int-0007d0 of:0000000031cfe4f9 controllers=2 snooping=false: i-to-t-0007d0>t-to-i-0007d0
`},
		{"master", node(model.NodeMaster), `
br-int of:000000000a614955 controllers=2 snooping=false:
br-tun of:000000001d868277 controllers=2 snooping=false: vxlan(vxlan) geneve(geneve)
`},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, problems, err := OfNode(c.node, networks, settings)
			if err != nil || len(problems) > 0 {
				t.Fatalf("problems %v, error %v", problems, err)
			}
			if text(got) != c.want[1:] {
				t.Errorf("got\n%s\nwant%s", text(got), c.want)
			}
			r := rand.New(rand.NewPCG(testseed.Get(t), 0))
			for range 10 {
				r.Shuffle(len(networks), func(i, j int) { networks[i], networks[j] = networks[j], networks[i] })
				if again, _, _ := OfNode(c.node, networks, settings); !reflect.DeepEqual(got, again) {
					t.Fatalf("in another order\n%s", text(again))
				}
			}
		})
	}
}

func TestWhatCantBeIsNamedAndTheRestStays(t *testing.T) {
	for _, c := range []struct {
		name     string
		change   func(*model.Node)
		networks []*model.Network
		problem  string
		bridges  []string
	}{
		{"one segment for two networks", nil, []*model.Network{network("late", model.NetworkGRE, "7", 9), network("soon", model.NetworkVXLAN, "7", 8)},
			"network late has segmentId 7, which network soon has already", []string{"br-int", "br-tun", "br-int-000007"}},
		{"the segment of an older network without a bridge", nil, []*model.Network{network("late", model.NetworkGRE, "7", 9), withoutBridge(network("soon", model.NetworkVXLAN, "7", 8))},
			"network late has segmentId 7, which network soon has already", []string{"br-int", "br-tun"}},
		{"a tunnel network without a segment", nil, []*model.Network{network("a", model.NetworkGRE, "", 1)},
			"network a has no segmentId", []string{"br-int", "br-tun"}},
		{"no address for tunnels", func(n *model.Node) { n.DataIP = netip.Addr{} }, []*model.Network{network("a", model.NetworkGRE, "1", 1)},
			"the node has no dataIp: tunnel networks don't reach other nodes", []string{"br-int", "br-tun", "br-int-000001"}},
		{"one interface for two networks", func(n *model.Node) {
			n.PhysIntfs = node(model.NodeWorker, "a=eth1", "b=eth1").PhysIntfs
		}, nil, "physical network b can't be connected: physical network a uses eth1 already", []string{"br-int", "br-tun", "br-a"}},
		{"networks with equal ports", func(n *model.Node) {
			n.PhysIntfs = node(model.NodeWorker, "provider1=eth1", "provider2=eth2").PhysIntfs
		}, nil, "physical network provider2 can't be connected: physical network provider1 uses int-to-provider already", []string{"br-int", "br-tun", "br-provider1"}},
		{"a gateway to nowhere", func(n *model.Node) {
			n.Type, n.GatewayBridgeName = model.NodeGateway, new(string)
			*n.GatewayBridgeName = "ext"
		}, nil,
			"gatewayBridgeName ext is not a network of phyIntfs: the gateway has no external uplink", []string{"br-int", "br-tun"}},
		{"a physical network named gw keeps its bridge", func(n *model.Node) {
			*n = *node(model.NodeWorker, "gw=eth1")
			n.EnableGateway = true
		}, nil, "the gateway can't be connected: physical network gw uses br-gw already", []string{"br-int", "br-tun", "br-gw"}},
		{"a physical network named tun", func(n *model.Node) {
			*n = *node(model.NodeGateway, "tun=eth1")
		}, nil, "physical network tun can't be connected: br-tun uses int-to-tun already", []string{"br-int", "br-tun"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := node(model.NodeWorker)
			if c.change != nil {
				c.change(n)
			}
			got, problems, err := OfNode(n, c.networks, settings)
			if err != nil || !reflect.DeepEqual(problems, []Problem{Problem(c.problem)}) {
				t.Errorf("problems %q, error %v", problems, err)
			}
			var names []string
			for _, b := range got {
				names = append(names, b.Name)
			}
			if !slices.Equal(names, c.bridges) {
				t.Errorf("bridges %v", names)
			}
		})
	}
}

func TestNodeWithoutUsableBridgesIsAnError(t *testing.T) {
	for _, change := range []func(*model.Node){
		func(n *model.Node) { n.IntegrationBridge = "ovsdb:1" },
		func(n *model.Node) { n.TunnelBridge = "" },
		func(n *model.Node) { n.TunnelBridge = n.IntegrationBridge },
	} {
		n := node(model.NodeWorker)
		change(n)
		if got, _, err := OfNode(n, nil, settings); err == nil {
			t.Errorf("%+v has %s", n, text(got))
		}
	}
}
