// Package routerarp resolves and monitors upstream routers. Its handler sends their ARP packets to the
// controller. Its prober asks for unknown MACs (work.go), checks known ones again (check.go), and finds out
// which gateways reach each upstream router (rounds.go).
package routerarp
