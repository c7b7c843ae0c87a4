// Package guard computes port security: a VM sends only with its port's MAC and addresses, and without a
// VLAN tag. Classification has found the port by then, so a VM gains nothing by copying a neighbour.
package guard
