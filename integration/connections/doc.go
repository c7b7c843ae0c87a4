// Package connections holds live TCP connections through a router and a balancer, and counts
// how many outlive a change: another member, another gateway, another version of kvnet.
//
// A connection lives on if data passes in both directions afterwards, by the same socket.
// Without flags no lab is made. "go test
// ./integration/connections -connections 200" runs the whole (make test-connections).
package connections
