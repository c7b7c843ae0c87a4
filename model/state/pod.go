package state

import (
	"iter"
	"net/netip"
	"strings"

	"kvnet/model"
)

var (
	interfaceByPod = by("pod", func(i *model.Interface) []string {
		if uid, _, isPod := strings.Cut(i.ID, "/"); isPod {
			return one(uid)
		}
		return nil
	})
	interfaceByGrant = by("grant", func(i *model.Interface) []string {
		if r := i.IPRequest; r.State == model.IPGranted {
			return []string{r.MAC.String(), grantKey(r.NetworkID, r.IP)}
		}
		return nil
	})
)

func grantKey(networkID string, ip netip.Addr) string { return ip.String() + " " + networkID }

// InterfacesByPod iterates over the interfaces of the pod with a UID.
func (v View) InterfacesByPod(uid string) iter.Seq[*model.Interface] {
	return list(v, typed(v.t).interfaces, interfaceByPod, uid)
}

// InterfacesGrantedIP iterates over the interfaces of pods that were configured with an IPv4 address.
func (v View) InterfacesGrantedIP(networkID string, ip netip.Addr) iter.Seq[*model.Interface] {
	return list(v, typed(v.t).interfaces, interfaceByGrant, grantKey(networkID, ip))
}

// InterfacesGrantedMAC is InterfacesGrantedIP for a MAC.
func (v View) InterfacesGrantedMAC(mac model.MAC) iter.Seq[*model.Interface] {
	return list(v, typed(v.t).interfaces, interfaceByGrant, mac.String())
}
