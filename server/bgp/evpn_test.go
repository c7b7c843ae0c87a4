package bgp

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/osrg/gobgp/v4/pkg/packet/bgp"

	"kvnet/model"
	"kvnet/server/evpn"
)

var (
	sampleWorker = netip.MustParseAddr("10.0.0.11")
	sampleMAC    = model.MAC{2, 0, 0, 0, 0, 1}
	sampleIP6    = netip.MustParseAddr("2001:db8::11")
)

// sampleRoutes has an announcement of each type, and what another cluster makes of it.
var sampleRoutes = []struct {
	evpn.Announcement
	want evpn.Offer
}{
	{
		evpn.Announcement{VNI: 10100},
		evpn.Offer{To: model.EVPNDestination{VNI: 10100, VTEP: sampleWorker}, RouteTargets: "64512:10100"},
	},
	{
		evpn.Announcement{VNI: 10100, MAC: sampleMAC, Address: sampleIP6, Sequence: 7, RouteTargets: []string{"192.0.2.1:5", "4200000000:6"}},
		evpn.Offer{To: model.EVPNDestination{VNI: 10100, MAC: sampleMAC}, Address: sampleIP6, Sequence: 7, RouteTargets: "192.0.2.1:5 4200000000:6"},
	},
	{
		evpn.Announcement{VNI: model.MaxVNI, Address: sampleIP6},
		evpn.Offer{
			To: model.EVPNDestination{VNI: model.MaxVNI, Prefix: netip.PrefixFrom(sampleIP6, 128)}, RouterMAC: routerMACOf(sampleWorker, model.IPv6), RouteTargets: "64512:8388607",
		},
	},
}

func encodeUpdate(t testing.TB, a evpn.Announcement, path ...uint32) []byte {
	t.Helper()
	a.Worker, a.Zone = sampleWorker, 1
	p, err := evpnAnnouncement(a, ownASN, 1)
	if err != nil {
		t.Fatal(err)
	}
	p.Attrs = append(p.Attrs, bgp.NewPathAttributeAsPath([]bgp.AsPathParamInterface{bgp.NewAs4PathParam(bgp.BGP_ASPATH_ATTR_TYPE_SEQ, path)}))
	message, err := bgp.NewBGPUpdateMessage(nil, p.Attrs, nil).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	return message
}

// decodeUpdate returns the offers of a message, as a speaker of peerASN reads them.
func decodeUpdate(message []byte) (out []evpn.Offer) {
	parsed, err := bgp.ParseBGPMessage(message)
	if err != nil {
		return nil
	}
	update, _ := parsed.Body.(*bgp.BGPUpdate)
	if update == nil {
		return nil
	}
	for _, a := range update.PathAttributes {
		reach, _ := a.(*bgp.PathAttributeMpReachNLRI)
		for i := 0; reach != nil && i < len(reach.Value); i++ {
			if nlri, isEVPN := reach.Value[i].NLRI.(*bgp.EVPNNLRI); isEVPN {
				offers, _ := offersOf(nlri, update.PathAttributes, peerASN)
				out = append(out, offers...)
			}
		}
	}
	return out
}

func TestAnotherClusterReadsEachRouteUnlessItHasPassedItsAS(t *testing.T) {
	for _, r := range sampleRoutes {
		got := decodeUpdate(encodeUpdate(t, r.Announcement, ownASN))
		r.want.NextHop, r.want.ASPathLength = sampleWorker, 1
		for i := range got {
			got[i].MED = 0
		}
		if !slices.Equal(got, []evpn.Offer{r.want}) {
			t.Errorf("%+v is read as %+v, want %+v", r.Announcement, got, r.want)
		}
		if got := decodeUpdate(encodeUpdate(t, r.Announcement, ownASN, peerASN)); got != nil {
			t.Errorf("a route that has looped is read as %+v", got)
		}
	}
}

func FuzzEVPNRoutes(f *testing.F) {
	for _, r := range sampleRoutes {
		f.Add(encodeUpdate(f, r.Announcement, ownASN))
	}
	f.Fuzz(func(t *testing.T, message []byte) {
		for _, o := range decodeUpdate(message) {
			isMAC := !o.To.MAC.IsZero() && !o.To.MAC.IsMulticast()
			isPrefix := o.To.Prefix.IsValid() && o.To.Prefix == o.To.Prefix.Masked() && !o.RouterMAC.IsZero()
			if !o.NextHop.IsValid() || !isMAC && !isPrefix && o.To.VTEP != o.NextHop {
				t.Errorf("no rule can be made of %+v", o)
			}
		}
	})
}
