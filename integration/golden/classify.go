package golden

import (
	"strings"

	"kvnet/integration/ovs"
	"kvnet/model"
)

// handler says whose rule a rule is.
type handler string

// The handlers whose rules occur, by the names of the original's rules.
const (
	handlerBase         handler = "base rules (Flow-…)"
	handlerSNAT         handler = "SNAT (Snat-…)"
	handlerUnknownConns handler = "unknown connections, added by kvnet (S-20 to S-22)"
	handlerInternalDrop handler = "SNAT, added by kvnet (S-5)"
	handlerBalancer     handler = "load balancer (Lb-…)"
	handlerVIP          handler = "answers of workers for a VIP, added by kvnet (L-2)"
	handlerFloatingIP   handler = "floating IP (Fip-…)"
	handlerNetwork      handler = "network and switching (Net-…, Ten-…, Phy-1)"
	handlerPeerARP      handler = "peer's ARP (Arp-P)"
	handlerArrivals     handler = "tenant bridges that don't learn, added by kvnet (T-a)"
	handlerLiveness     handler = "answers of other gateways, added by kvnet (N-a)"
	handlerDHCP         handler = "DHCP (Dhcp-1)"
	handlerNoDHCP       handler = "DHCP of others, added by kvnet (D-4)"
	handlerGroups       handler = "security groups (Sg-…)"
	handlerGuard        handler = "VMs held to their own addresses, added by kvnet (G-c)"
	handlerUnknown      handler = "nobody"
)

// floatingMAC is the begin of the addresses that SNAT and balancers answer ARP
// with: each gateway has one of its own (row F-5), the first that of the original.
const floatingMAC = "fe:00:00:00:00:0"

// owner finds the handler of a rule by its bridge, table, priority and match.
func owner(device model.DPID, r ovs.Flow, known addresses) handler {
	switch {
	case r.Table == 0 && (r.Priority == 1 || r.Priority > 43000 && r.Priority < 44000):
		return handlerGuard
	case r.Table >= 40 && r.Table <= 45, r.Table == 35 && (r.Priority == 1 || r.Priority == 2 || r.Priority == 31000):
		return handlerGroups
	}
	if _, ok := known.tenant[device]; ok {
		return ownerOnTenantBridge(r, known)
	}
	switch r.Table {
	case groupTable, 33:
		if r.Priority == 0 && len(r.Match) == 0 && r.Table != groupTable {
			return handlerBase
		}
		return handlerBalancer
	case 0:
		return ownerInTable0(r)
	case 1, 5, 35, 80:
		switch {
		case r.Priority == 0 && len(r.Match) == 0, r.Table == 35 && r.Priority == 40000, r.Table == 80 && r.Priority == 10000:
			return handlerBase
		case r.Table == 5 && r.Priority == 42000:
			return handlerDHCP
		case r.Table == 5 && r.Priority == 42001:
			return handlerNoDHCP
		case r.Table == 35 && r.Priority == 30000:
			return handlerNetwork // Phy-1
		}
	case 30, 31, 32:
		return ownerInGatewayTable(r, known)
	case 51, 52:
		return handlerBalancer
	case 34, 36, 37, 250:
		return handlerUnknownConns
	}
	return handlerUnknown
}

func ownerOnTenantBridge(r ovs.Flow, known addresses) handler {
	target, _ := r.Field("arp_tpa")
	switch {
	case r.Table == 35 && r.Priority == 19001, r.Table == 80 && r.Priority == 30001:
		return handlerArrivals
	case known.vips[target]:
		return handlerVIP
	}
	return handlerNetwork
}

// ownerInTable0 knows table 0 of br-int (a miss only) and of br-tun.
func ownerInTable0(r ovs.Flow) handler {
	_, fromPort := r.Field("in_port")
	switch {
	case r.Priority == 0 && len(r.Match) == 0, r.Priority == 10000 && r.Actions == "NORMAL":
		return handlerBase
	case r.Priority == 30000 && !fromPort && r.Has("ip"):
		return handlerSNAT // Snat-T
	case r.Priority == 29999, r.Priority == 30000, r.Priority == 31000, r.Priority == 41000:
		return handlerNetwork
	case r.Priority == 32000:
		return handlerFloatingIP
	case r.Priority == 33000:
		return handlerBalancer
	}
	return handlerUnknown
}

func ownerInGatewayTable(r ovs.Flow, known addresses) handler {
	switch r.Priority {
	case 0, 1:
		return handlerBase
	case 40000:
		return handlerPeerARP
	case 40500:
		return handlerSNAT
	case 40450, 40590, 40600:
		return handlerUnknownConns
	case 40700, 40800:
		return handlerFloatingIP
	case 40900:
		return handlerInternalDrop
	case 41500, 41501, 40400:
		return handlerBalancer
	case 43000, 40499:
		return handlerNetwork
	case 41000:
		return ownerOfResponder(r, known)
	}
	return handlerUnknown
}

// ownerOfResponder knows priority 41000 of table 31, where ARP responders of all
// kinds and the routes between networks are.
func ownerOfResponder(r ovs.Flow, known addresses) handler {
	target, _ := r.Field("arp_tpa")
	switch {
	case target == "0.0.0.0":
		return handlerLiveness
	case strings.HasPrefix(r.Actions, "CONTROLLER"):
		return handlerPeerARP
	case r.Has("arp_op=1") && known.vips[target]:
		return handlerBalancer // the answer for a VIP (row L-2)
	case known.floating[target] && !strings.Contains(r.Actions, "set_field:"+floatingMAC):
		return handlerFloatingIP // of a VM
	case !r.Has("arp_op=1"), !strings.Contains(r.Actions, "set_field:"+floatingMAC):
		return handlerNetwork // Net-R1, Net-PA
	case known.snat[target]:
		return handlerSNAT
	}
	return handlerBalancer
}
