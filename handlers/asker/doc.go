// Package asker answers for gateways what no rule can: whose a TCP connection is that the gateway
// of a router doesn't know, and that a connection to a balancer has no member.
//
// A gateway that takes a router over begins without connections. A packet from outside in the
// middle of one has only the SNAT address, and the handler snat brings it to the leader. The
// asker sends an empty keepalive in the name of the far side: the VM whose connection it is
// answers, and by that answer the gateway knows it again. Workers deliver the keepalive only to that VM. The
// handler loadbalancer does the same for clients in the network of a balancer's members.
//
// If two VMs have the same source port to the same port of a server, SNAT gives one of the
// connections another port. The gateway says so when such a connection begins and ends. The asker looks up
// the VM's port and has both stored: they tell whom to ask, and the next gateway's rules need them.
// The same goes for UDP flows, which have no end.
package asker
