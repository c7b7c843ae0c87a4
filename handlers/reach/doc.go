// Package reach finds out which gateways reach the workers, through the tunnels and on each FLAT or
// VLAN network of a router, and reports that as a model.NextHop.
//
// The workers send the probes. A gateway sends a tunnel probe back, so that needs no control connection
// to it. A probe on a physical network ends at the gateways. With only one gateway, just
// the tunnels are probed, and only for the sake of health checks.
//
// A combined node is never its own witness: its probe counts only when it has passed another gateway, and
// then counts for both. So a fault between just two nodes is blamed on neither.
package reach
