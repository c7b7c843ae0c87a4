// Package securitygroup computes the rules of security groups, firewall policies and the connection log on the bridges of workers.
//
// Each IP packet from or to a VM passes the connection tracker, in the zone of the VM's
// network. After that Open vSwitch knows, also of answers and of ICMP errors, the addresses
// and ports of the first packet of the connection. All packets are judged by these, and by
// the rules of that VM and direction for which the connection began. So a connection lives
// exactly as long as a rule allows it, and nothing depends on what was committed when.
//
//	egress    20 ct ─▸ 71 rules ─▸ 72 allowed ─▸ 73 commit ─▸ 60 forward
//	ingress   70 ct ─▸ 71 rules ─▸ 72 allowed ─▸ 81 output
//	flood     62 ct, once ─▸ for each receiver: 70 ─▸ 71 ─▸ 72 ─▸ 81
//
// Between two VMs of one network and bridge, table 70 takes the result of table 20.
//
// Table 71 has conjunctive matches. A group has one conjunction for each direction and other
// end (model.AccessList), whose dimensions are the ports that have the group, protocols with
// ports, and the addresses at the other end. It serves both families, because each protocol matches only its own.
//
// A rule that selects its peers by label has the same conjunction. Its owner computes the addresses for each network that has
// the rule, and matches them together with that network's zone.
//
// A port with firewall policies passes two more tables after conntrack, with conjunctions of the same kind:
//
//	ct ─▸ 71 ─▸ 68 the port's profile ─▸ 69 Deny: drop; Allow: 72; neither: 71
package securitygroup
