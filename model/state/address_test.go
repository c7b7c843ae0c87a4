package state

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"kvnet/model"
	"kvnet/model/ipam"
)

func drawHolder(t *rapid.T) model.Object {
	id, network := rapid.ByteRange(1, 2).Draw(t, "id"), rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "network")
	name, ip := fmt.Sprint(id), netip.AddrFrom4([4]byte{10, 0, 0, rapid.ByteRange(1, 2).Draw(t, "host")})
	kind := rapid.SampledFrom([]model.NetworkType{model.NetworkFLAT, model.NetworkVXLAN, model.NetworkFLAT, model.NetworkVLAN}).Draw(t, "type")
	return rapid.SampledFrom([]model.Object{
		&model.Network{ID: network, Type: kind, SegmentID: name, GatewayIP: ip},
		&model.Port{MAC: model.MAC{2, id}, NetworkID: network, IP: ip},
		&model.Router{Name: name, External: &model.External{NetworkID: network, IPText: ip.String()}},
		&model.FloatingIP{ID: name, RouterName: name, FloatingIP: ip},
		&model.Node{Hostname: name, DataIP: ip},
	}).Draw(t, "object")
}

func TestReadsOfAddressesEqualAScanAndFollowChanges(t *testing.T) {
	ip := netip.MustParseAddr("10.0.0.1")
	gateway := ipam.Holder{Network: "a", Addr: ip, Role: ipam.Gateway, Key: "a"}
	reads := []func(View) string{
		func(v View) string { return fmt.Sprint(slices.Collect(v.AddressHolders("a", ip))) },
		func(v View) string { return fmt.Sprint(slices.Collect(v.AddressConflicts(gateway))) },
		func(v View) string {
			if n := v.Network("a"); n != nil {
				return fmt.Sprint(v.FreeIn(n, ipam.NewPool(netip.MustParsePrefix("10.0.0.0/24"), ip, ip.Next())).Free())
			}
			return ""
		},
	}
	rapid.Check(t, func(t *rapid.T) {
		d, f := New(), NewFollower[string]()
		sub, _ := d.Subscribe()
		defer sub.Close()
		var due []*Unit[string]
		for i := range reads {
			due = append(due, f.Watch(i))
		}
		for revision := range int64(40) {
			o := drawHolder(t)
			e := Event{Kind: o.Kind(), Key: o.Key(), Object: o}
			if rapid.IntRange(0, 4).Draw(t, "delete") == 4 {
				e.Object = nil
			}
			if err := d.Apply(revision+1, []Event{e}); err != nil {
				t.Fatal(err)
			}
			db, changes := sub.Take()
			for _, u := range append(due, f.Update(db.View, changes)...) {
				f.Run(u, func(v View) { u.Data = reads[u.Part.(int)](v) })
			}
			due = nil
			space := []string{"a"}
			if n := db.Network("a"); n != nil && isPhysical(n) {
				space = append(db.AddressSpace(n, func(*model.Network) bool { return true }), ipam.Underlay)
			}
			all := slices.Collect(db.addresses.Holders(space, ip))
			conflicts := slices.DeleteFunc(slices.Clone(all), func(h ipam.Holder) bool { return !gateway.Conflicts(h) })
			want := []string{fmt.Sprint(all), fmt.Sprint(conflicts), reads[2](db.View)}
			for u := range f.Units() {
				if i := u.Part.(int); u.Data != want[i] {
					t.Fatalf("read %d gives %q, want %q", i, u.Data, want[i])
				}
			}
		}
	})
}
