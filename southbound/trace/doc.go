// Package trace computes the ways of an IPv4 packet through the rules of bridges.
//
// It does what Open vSwitch does, with connection tracking and NAT, and sends nothing. The
// caller's Network says where ports lead.
package trace
