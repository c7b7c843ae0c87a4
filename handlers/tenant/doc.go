// Package tenant computes the rules of br-tun, which carries the frames of tunnel networks between a
// worker's bridges and other nodes.
package tenant
