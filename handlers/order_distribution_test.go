package handlers_test

import (
	"net/netip"
	"testing"

	"pgregory.net/rapid"

	"kvnet/handlers"
	"kvnet/handlers/all"
	"kvnet/model"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

var distributedAddress = netip.MustParseAddr("172.16.0.150")

// distributeFloatingIP rewrites the objects with which w1 or w2 translates a floating IP, which chance rarely brings together.
func (w *world) distributeFloatingIP() {
	for i, hostname := range hostnames[2:] {
		n := drawNode(w.t, hostname)
		n.EnableGateway = true
		w.write(n)
		st := drawNodeStatus(w.t, hostname)
		st.ExternalMAC = model.MAC{0xfe, 0, 0, 0, 1, byte(i)}
		w.write(st)
	}
	w.write(&model.Network{
		ID: "ext", Type: model.NetworkFLAT, CIDR: "172.16.0.0/24", GatewayIP: peer, DistributedFloatingIPs: true, MTU: 1500,
		BlockedPrefixes: usually(w.t, "blocked", nil, routedBy["r2"]),
	})
	n := &model.Network{ID: networks[1], Type: model.NetworkVXLAN, SegmentID: "200", CIDR: cidrs[0], GatewayIP: addresses[1].Next(), MTU: 1450}
	w.write(n)

	p := &model.Port{VMName: "public", MAC: model.MAC{2, 0, 0, 0, 0, 1}, NetworkID: n.ID, IP: netip.MustParseAddr("10.0.0.9")}
	w.write(p)
	w.write(drawPortStatus(w.t, p.MAC, n))

	r := drawRouter(w.t, routers[0])
	r.Internal, r.Bandwidth = []string{n.ID}, usually(w.t, "bandwidth", model.Bandwidth{}, r.Bandwidth)
	r.External, r.Peer = &model.External{IPText: "172.16.0.100", NetworkID: "ext"}, &model.PeerRouter{IP: peer}
	w.write(r)
	w.write(drawStatus(w.t, r.Name))
	w.write(&model.FloatingIP{ID: "f1", RouterName: r.Name, VMName: &p.VMName, FloatingIP: distributedAddress, FixedIP: p.IP})
}

func TestOnlyTheNodeThatAFloatingIPShowsAnswersForIt(t *testing.T) {
	onSecondary := 0
	for seed := range 100 {
		rapid.Custom(func(t *rapid.T) bool {
			w := newWorld(t)
			defer w.follower.Close()
			w.populate()
			w.distributeFloatingIP()
			db := w.db.Snapshot().View
			sites := handlers.FloatingSites(db, db.FloatingIP("f1"))
			if node := handlers.AnsweringNode(db, db.FloatingIP("f1")); sites[0].Hostname != node {
				t.Fatalf("it shows %q, and %q answers", node, sites[0].Hostname)
			}
			desired.Compute(db, func(o flow.Owner, set flow.Set) {
				for _, r := range set.Rules {
					switch {
					case o != "fip/f1" || r.Announce == nil:
					case r.Switch != sites[0].Integration:
						t.Fatalf("%s answers, and not %s", r.Switch, sites[0].Hostname)
					case sites[0].Secondary:
						onSecondary++
					}
				}
			}, all.Handlers()...)
			return true
		}).Example(seed)
	}
	if onSecondary == 0 {
		t.Error("no other node than the router's gateway has answered")
	}
}
