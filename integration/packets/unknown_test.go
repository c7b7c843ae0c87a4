package packets

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/server"
)

// Packets of a VLAN that is no longer behind the router, or no longer exists, don't
// leave: neither with their tag nor without it (S-19).
func TestPacketsOfAVLANThatIsGoneStayInside(t *testing.T) {
	t.Parallel()
	flat := network{id: "flat2", subnet: "192.168.20"}
	for name, c := range map[string]struct {
		internal []network
		others   []vm // that go on reaching the outside
		take     func(*world)
	}{
		"deleted":        {[]network{vlan1}, nil, deleteVLAN1},
		"deleted of two": {[]network{vlan1, flat}, []vm{vmFlat}, deleteVLAN1},
		"taken off the router": {[]network{vlan1, flat}, []vm{vmFlat}, func(w *world) {
			w.updateRouter(map[string]any{"internal": []string{flat.id}})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			harness.LongUnless(t, name == "deleted of two")
			t.Parallel()
			w := newWorldOf(t, lab.FlatConfig{Workers: 2, ControlledPhysical: true}, harness.Options{}, c.internal...)
			capture := w.capture(w.ext)
			w.connect(append([]vm{vmVA}, c.others...)...)
			w.expectOutside(vmVA)
			c.take(w)
			w.waitRules("no rule for the VLAN", noRule(func(f ovs.Flow) bool { return f.Has(fmt.Sprintf("dl_vlan=%d", vlan1.vlan)) }))

			const port = 5000 // tells the probe from connections that are still closing
			if _, err := w.askTCP(w.within(never), w.Host(vmVA.name).NS, port, w.services.tcp.Address); err == nil {
				t.Error("a VM of the network is answered from outside")
			}
			if gone := capture.Matching(func(p gopacket.Packet) bool {
				tcp, ok := p.Layer(layers.LayerTypeTCP).(*layers.TCP)
				return ok && tcp.SrcPort == port
			}); len(gone) != 0 {
				t.Errorf("packets left:\n%s", describe(gone))
			}
			for _, v := range c.others {
				w.expectOutside(v)
			}
		})
	}
}

func deleteVLAN1(w *world) {
	w.Must(w.ctx, http.MethodDelete, server.NetworkingPath+"/network/"+vlan1.id, nil)
}

// A balancer on a tunnel network leads no connection to a member whose worker is
// deleted (L-26).
func TestLBPassesOverMembersWithoutAWorker(t *testing.T) {
	harness.Long(t)
	repeatInTunnels(t)
	t.Parallel()
	networks := overlay()[:2]
	members := []vm{oA, oB}
	plain := newWorldOf(t, lab.FlatConfig{Workers: 2}, harness.Options{}, networks...)
	plain.connect(oA, oB, oC)

	w := newBalancerWorld(plain, members, oC)
	w.run("deleted worker", func(w *balancerWorld) {
		b := w.balancer(members...)
		w.serveFirst(b)
		w.expectSpread(w.askOutside(many, firstFIP), many/4, members...)

		w.Must(w.ctx, http.MethodDelete, server.NodePath+"/w2", nil)
		w.waitGroups(gw1, []string{members[0].ip})
		w.expectSpread(w.askOutside(40, firstFIP), 40, members[0])

		again := w.NodeBody()
		again.Nodes = again.Nodes[len(again.Nodes)-1:]
		w.Must(w.ctx, http.MethodPost, server.NodePath, again)
		w.waitGroups(gw1, b.members)
		w.WaitComplete(w.ctx)
		w.expectReached(oA, oB)
		w.expectSpread(w.askOutside(many, firstFIP), many/4, members...)
	})
}
