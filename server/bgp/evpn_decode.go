package bgp

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/osrg/gobgp/v4/pkg/packet/bgp"

	"kvnet/model"
	"kvnet/server/evpn"
)

// maxReceivedTargets bounds the route targets that are kept of one route.
const maxReceivedTargets = 64

// evpnAttributes is what the attributes of a received route say.
type evpnAttributes struct {
	evpn.Offer
	// floodVNI is that of a request for broadcasts by ingress replication.
	floodVNI uint32
	isLooped bool
}

func readAttributes(attributes []bgp.PathAttributeInterface, ownASN uint32) (out evpnAttributes) {
	for _, a := range attributes {
		switch a := a.(type) {
		case *bgp.PathAttributeMpReachNLRI:
			out.NextHop = a.Nexthop.Unmap()
		case *bgp.PathAttributeMultiExitDisc:
			out.MED = a.Value
		case *bgp.PathAttributeAsPath:
			for _, segment := range a.Value {
				out.ASPathLength += segment.ASLen()
				out.isLooped = out.isLooped || slices.Contains(segment.GetAS(), ownASN)
			}
		case *bgp.PathAttributePmsiTunnel:
			if a.TunnelType == bgp.PMSI_TUNNEL_TYPE_INGRESS_REPL {
				out.floodVNI = a.Label
			}
		case *bgp.PathAttributeExtendedCommunities:
			out.readCommunities(a.Value)
		}
	}
	return out
}

func (out *evpnAttributes) readCommunities(communities []bgp.ExtendedCommunityInterface) {
	var targets []string
	addTarget := func(subtype bgp.ExtendedCommunityAttrSubType, text string) {
		if subtype == bgp.EC_SUBTYPE_ROUTE_TARGET && len(targets) < maxReceivedTargets {
			targets = append(targets, text)
		}
	}
	for _, c := range communities {
		switch c := c.(type) {
		case *bgp.MacMobilityExtended:
			out.Sequence, out.Static = c.Sequence, out.Static || c.IsSticky
		case *bgp.DefaultGatewayExtended:
			out.Static = true
		case *bgp.RouterMacExtended:
			out.RouterMAC = unicastMAC(c.Mac)
		case *bgp.TwoOctetAsSpecificExtended:
			addTarget(c.SubType, c.String())
		case *bgp.IPv4AddressSpecificExtended:
			addTarget(c.SubType, c.String())
		case *bgp.FourOctetAsSpecificExtended: // String would write the AS number with a dot
			addTarget(c.SubType, fmt.Sprint(c.AS, ":", c.LocalAdmin))
		}
	}
	out.RouteTargets = strings.Join(targets, " ")
}

// unicastMAC returns the zero MAC for any other bytes.
func unicastMAC(b []byte) (mac model.MAC) {
	if len(b) != len(mac) || model.MAC(b).IsMulticast() {
		return mac
	}
	return model.MAC(b)
}

// offersOf returns what a route says, by its labels, which are VNIs. ok is false if it is malformed, or needs what kvnet lacks.
// The routes of multihoming and multicast, and those that have passed the cluster's AS, say nothing.
func offersOf(nlri *bgp.EVPNNLRI, attributes []bgp.PathAttributeInterface, ownASN uint32) (offers []evpn.Offer, ok bool) {
	a := readAttributes(attributes, ownASN)
	if a.isLooped {
		return nil, true
	}
	common := evpn.Offer{NextHop: a.NextHop, RouteTargets: a.RouteTargets, ASPathLength: a.ASPathLength}
	toPrefix := func(vni uint32, p netip.Prefix) {
		o := common
		o.To, o.RouterMAC, o.MED = model.EVPNDestination{VNI: vni, Prefix: p.Masked()}, a.RouterMAC, a.MED
		if p.IsValid() && !p.Addr().Is4In6() && !a.RouterMAC.IsZero() {
			offers = append(offers, o)
		}
	}
	switch r := nlri.RouteTypeData.(type) {
	case *bgp.EVPNMulticastEthernetTagRoute:
		if common.To = (model.EVPNDestination{VNI: a.floodVNI, VTEP: a.NextHop}); a.floodVNI != 0 {
			offers = append(offers, common)
		}
	case *bgp.EVPNIPPrefixRoute:
		toPrefix(r.Label, netip.PrefixFrom(r.IPPrefix, int(r.IPPrefixLength)))
	case *bgp.EVPNMacIPAdvertisementRoute:
		mac := unicastMAC(r.MacAddress)
		if mac.IsZero() || len(r.Labels) == 0 || r.IPAddress.Is4In6() {
			return nil, false
		}
		o := common
		o.To, o.Address, o.Sequence, o.Static = model.EVPNDestination{VNI: r.Labels[0], MAC: mac}, r.IPAddress, a.Sequence, a.Static
		if offers = append(offers, o); len(r.Labels) > 1 {
			toPrefix(r.Labels[1], netip.PrefixFrom(r.IPAddress, r.IPAddress.BitLen()))
		}
	default:
		return nil, true
	}
	if len(offers) == 0 || !a.NextHop.IsValid() {
		return nil, false
	}
	return offers, true
}
