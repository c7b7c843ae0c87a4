package bridges

import (
	"net/netip"
	"slices"
	"testing"

	"kvnet/model"
)

func TestBFDHasPortsOfItsOwnOnATunnelInUse(t *testing.T) {
	n, peer := node(model.NodeGateway), netip.MustParseAddr("10.0.0.11")
	s := Settings{TunnelPorts: UDPPorts{Geneve: 6082}, BFDPeers: []netip.Addr{peer, peer, n.DataIP}}
	bfdPorts := func(networks ...*model.Network) []Port {
		all, problems, err := OfNode(n, networks, s)
		if err != nil || len(problems) > 0 {
			t.Fatal(problems, err)
		}
		return slices.DeleteFunc(all[1].Ports, func(p Port) bool { return !p.BFDPeer.IsValid() })
	}
	if got := bfdPorts(); len(got) > 0 {
		t.Errorf("without tunnel networks: %v", got)
	}
	want := Port{Name: "bfd-0a00000b", Type: "geneve", UDPPort: 6082, BFDPeer: peer}
	if got := bfdPorts(network("n", model.NetworkGENEVE, "1", 1)); !slices.Equal(got, []Port{want}) {
		t.Errorf("got %v, want %v", got, want)
	}
	if o := want.Options(); o["key"] != "0" || o["remote_ip"] != "10.0.0.11" {
		t.Errorf("the options %v would capture other traffic", o)
	}
}
