package diagnosis

import (
	"net/netip"

	"kvnet/model"
	"kvnet/model/ipam"
)

// FieldToWiden names the field that gives a network more addresses.
func FieldToWiden(n *model.Network) string {
	isHost := func(ip netip.Addr) bool { return ipam.Hosts(n.Prefix()).Contains(ip) }
	before, after := n.IPPool.Start.Prev(), n.IPPool.End.Next()
	if before == n.GatewayIP {
		before = before.Prev()
	}
	if after == n.GatewayIP {
		after = after.Next()
	}
	switch {
	case !n.IsTeams():
		return "ipPool"
	case isHost(before) || isHost(after):
		return "pool"
	}
	return "cidr"
}
