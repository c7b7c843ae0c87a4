package bgp

import (
	"crypto/sha256"
	"errors"
	"net/netip"

	"github.com/osrg/gobgp/v4/pkg/apiutil"
	"github.com/osrg/gobgp/v4/pkg/packet/bgp"

	"kvnet/model"
	"kvnet/server/evpn"
)

// shortAddress returns four bytes for a worker, because a route distinguisher has room for no more.
func shortAddress(worker netip.Addr) netip.Addr {
	if worker.Is4() {
		return worker
	}
	sum := sha256.Sum256(worker.AsSlice())
	return netip.AddrFrom4([4]byte(sum[:]))
}

// routerMACOf differs for each worker, because a Linux VTEP finds the next hop of a routed packet by this MAC.
// It differs for each family too: FRR 8.4 deletes a MAC with the last route of one family, although the other still needs it.
func routerMACOf(worker netip.Addr, family model.Family) model.MAC {
	prefix := [...][]byte{model.IPv4: {0xfe, 0x6e}, model.IPv6: {0xfe, 0x6f}}[family]
	return model.MAC(append(prefix, shortAddress(worker).AsSlice()...))
}

func evpnPathTo(id evpn.RouteID) (*apiutil.Path, error) {
	rd, err := bgp.NewRouteDistinguisherIPAddressAS(shortAddress(id.Worker), id.Zone)
	if err != nil {
		return nil, err
	}
	p := &apiutil.Path{Family: bgp.RF_EVPN}
	singleHomed := bgp.EthernetSegmentIdentifier{Value: make([]byte, 9)}
	switch {
	case !id.MAC.IsZero():
		p.Nlri, err = bgp.NewEVPNMacIPAdvertisementRoute(rd, singleHomed, 0, id.MAC.String(), id.Address, []uint32{id.VNI})
	case id.Address.IsValid():
		noGateway := netip.PrefixFrom(id.Address, 0).Masked().Addr()
		p.Nlri, err = bgp.NewEVPNIPPrefixRoute(rd, singleHomed, 0, uint8(id.Address.BitLen()), id.Address, noGateway, id.VNI)
	default:
		p.Nlri, err = bgp.NewEVPNMulticastEthernetTagRoute(rd, 0, id.Worker)
	}
	if err != nil {
		return nil, err
	}
	return p, addNextHop(p, id.Worker) // GoBGP needs it for a withdrawal too
}

// opaqueMobility hides a sequence number from GoBGP, and is encoded like any other. GoBGP has its own MAC mobility, which would
// refuse a number below that of a route that it still has.
type opaqueMobility struct{ *bgp.MacMobilityExtended }

// GetTypes implements bgp.ExtendedCommunityInterface.
func (opaqueMobility) GetTypes() (bgp.ExtendedCommunityAttrType, bgp.ExtendedCommunityAttrSubType) {
	return bgp.EC_TYPE_TRANSITIVE_OPAQUE, bgp.EC_SUBTYPE_MAC_MOBILITY
}

func evpnAnnouncement(a evpn.Announcement, asn uint32, revision int64) (*apiutil.Path, error) {
	p, err := evpnPathTo(a.RouteID)
	if err != nil {
		return nil, err
	}
	communities := []bgp.ExtendedCommunityInterface{bgp.NewEncapExtended(bgp.TUNNEL_TYPE_VXLAN)}
	for _, text := range a.RouteTargets {
		target, errTarget := bgp.ParseRouteTarget(text)
		communities, err = append(communities, target), errors.Join(err, errTarget)
	}
	if len(a.RouteTargets) == 0 { // with the low 16 bits of the AS number, as in FRR
		communities = append(communities, bgp.NewTwoOctetAsSpecificExtended(bgp.EC_SUBTYPE_ROUTE_TARGET, uint16(asn), a.VNI, true))
	}
	switch {
	case a.Sequence > 0:
		communities = append(communities, opaqueMobility{bgp.NewMacMobilityExtended(a.Sequence, false)})
	case !a.MAC.IsZero():
	case a.Address.IsValid():
		communities = append(communities, bgp.NewRoutersMacExtended(routerMACOf(a.Worker, model.FamilyOf(a.Address)).String()))
	default:
		tunnel, errTunnel := bgp.NewIngressReplTunnelID(a.Worker)
		p.Attrs, err = append(p.Attrs, bgp.NewPathAttributePmsiTunnel(bgp.PMSI_TUNNEL_TYPE_INGRESS_REPL, false, a.VNI, tunnel)), errors.Join(err, errTunnel)
	}
	p.Attrs = append(append(p.Attrs, commonAttributes(revision)...), bgp.NewPathAttributeExtendedCommunities(communities))
	return p, err
}
