package golden

import (
	"strings"

	"kvnet/integration/ovs"
	"kvnet/model"
)

// handler says whose rule a rule is.
type handler int

const (
	handlerUnknown handler = iota
	handlerSNAT
	handlerBalancer
	handlerOther // its rules are not compared
)

// compared reports whether the rules of a handler are compared with those of ONOS.
func (h handler) compared() bool { return h == handlerSNAT || h == handlerBalancer }

// floatingMAC is the begin of the addresses that SNAT and balancers answer ARP
// with: each gateway has one of its own (row F-5), the first that of the original.
const floatingMAC = "fe:00:00:00:00:0"

// externalTable has a router's rule that tags packets and sends them outside (row S-24).
const externalTable = 94

// stagePriorities is above the priorities of kvnet's worker pipeline and of all default rules, and
// below those of SNAT and balancers.
const stagePriorities = 1000

// owner finds the handler of a rule, ONOS's or kvnet's, by its bridge, table, priority and match.
func owner(device model.DPID, r ovs.Flow, known addresses) handler {
	if known.tenant[device] {
		return handlerOther
	}
	switch r.Table {
	case groupTable, 51, 52:
		return handlerBalancer
	case 30, 31, 32:
		return ownerInGatewayTable(r, known)
	case 33:
		if r.Priority != 0 {
			return handlerBalancer
		}
	}
	if r.Priority < stagePriorities {
		return handlerOther
	}
	switch r.Table {
	case 0:
		return ownerInTable0(r)
	case 10:
		return handlerBalancer
	case 5, 35, 40, 41, 42, 43, 44, 45, 80: // ONOS's workers
		return handlerOther
	case 34, 36, 37, 250: // unknown connections (rows S-20 to S-22)
		return handlerOther
	case 71: // recovery probes (row S-22)
		return handlerOther
	case 58, 64, 65, 67: // routing on workers (row R-9)
		return handlerOther
	}
	return handlerUnknown
}

// ownerInTable0 knows table 0 of br-tun and of physical bridges.
func ownerInTable0(r ovs.Flow) handler {
	_, toVM := r.Field("nw_dst")
	switch r.Priority {
	case 30000:
		if toVM && r.Has("ip") {
			return handlerSNAT // Snat-T
		}
		return handlerOther
	case 33000:
		return handlerBalancer
	case 10000, 29999, 31000, 32000, 41000:
		return handlerOther
	}
	return handlerUnknown
}

func ownerInGatewayTable(r ovs.Flow, known addresses) handler {
	switch r.Priority {
	case 40500, 40900: // the latter is row S-5
		return handlerSNAT
	case 41500, 41501, 40400:
		return handlerBalancer
	case 41000:
		return ownerOfResponder(r, known)
	case 0, 1, // defaults
		40000, 40001, // ARP of next hops
		1129,                       // allowed addresses without a holder
		40450, 40502, 40590, 40600, // unknown connections, and remapped ports
		40700, 40800, // floating IPs of VMs
		43000, 40950, 40499: // networks
		return handlerOther
	case 42000, 42001, 42002: // internal sources from outside (row S-27)
		return handlerOther
	case 40701, 40702, 40801, 40802, 40803: // ICMP errors and fragments of floating IPs (row F-9)
		return handlerOther
	case 40501, 40504, 40591, 40660: // FTP and TFTP (row S-23)
		if r.Table == 32 && r.Has("ct_state=+new+rel+trk") || strings.Contains(r.Actions, "alg=") {
			return handlerOther
		}
	}
	if r.Table == 32 && strings.HasSuffix(r.Actions, "goto_table:38") { // a length check (row R-10)
		return handlerOther
	}
	return handlerUnknown
}

// ownerOfResponder knows priority 41000 of table 31, where ARP responders of all
// kinds and the routes between networks are.
func ownerOfResponder(r ovs.Flow, known addresses) handler {
	target, _ := r.Field("arp_tpa")
	switch {
	case !r.Has("arp_op=1"), target == "0.0.0.0", strings.HasPrefix(r.Actions, "CONTROLLER"):
		return handlerOther
	case known.vips[target]:
		return handlerBalancer // the answer for a VIP (row L-2)
	case !strings.Contains(r.Actions, "set_field:"+floatingMAC):
		return handlerOther // for a gateway address, or the floating IP of a VM
	case known.snat[target]:
		return handlerSNAT
	}
	return handlerBalancer
}
