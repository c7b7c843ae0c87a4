// Package ovsbugs says which versions of Open vSwitch have faults that kvnet works around.
package ovsbugs

import (
	"fmt"
	"slices"
)

// StaleMegaflows reports whether a datapath, asked to change one of two overlapping megaflows, may change the
// other. The first then keeps its old actions for as long as it is used. An unknown version has no fault.
func StaleMegaflows(version, datapathType string) bool {
	var v [3]int
	_, err := fmt.Sscanf(version, "%d.%d.%d", &v[0], &v[1], &v[2])
	return err == nil && datapathType == "netdev" && slices.Compare(v[:], []int{3, 1, 3}) < 0
}
