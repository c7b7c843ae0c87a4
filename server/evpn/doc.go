// Package evpn says which EVPN routes the cluster announces, and which of those that it receives are stored. It knows nothing
// of BGP's encoding, which package bgp has.
//
// Every server keeps its peers' routes in a Table, and announces what an Exporter computes from the state. The leader's Learner
// stores where each MAC, prefix and VTEP is. So its successor finds nothing to change, and rules outlast a peer that is down.
package evpn
