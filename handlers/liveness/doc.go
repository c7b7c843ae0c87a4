// Package liveness finds out whether a gateway that the leader doesn't hear still
// serves its routers.
//
// A gateway that is only silent forwards as before, so moving its routers would have
// two gateways answer for them. It is therefore asked on the wire: the prober has
// another gateway send ARP requests for the addresses of the routers, and the handler
// lets the answers come to the controller. A missing response counts only if the
// gateway that sent the request is known to reach that network.
//
// The same probes find out whether a host of an external network has an address that is about to be allocated.
package liveness
