// Package trace computes the paths of a packet through the rules of bridges.
//
// It does what Open vSwitch does, with connection tracking and NAT, and sends nothing. The
// caller's Network says where ports lead.
package trace
