// Package routing computes the paths between the networks of a router, and its static routes. Workers route
// between tunnel networks; the gateway routes everything else.
package routing
