// Package ovsbugs says which versions of Open vSwitch have faults that kvnet works around or warns of.
// An unknown version has no fault.
package ovsbugs

import (
	"fmt"
	"slices"
)

// Types of datapaths.
const (
	kernel    = "system"
	userspace = "netdev"
)

// StaleMegaflows reports whether a datapath, asked to change one of two overlapping megaflows, may change the
// other. The first then keeps its old actions for as long as it is used.
func StaleMegaflows(version, datapathType string) bool {
	return datapathType == userspace && bugFix{{3, 1}: 3}.missingFrom(version)
}

// RefusedMeters reports whether the probe for meters may collide with those that a crash left in the kernel.
// The commit 3fe7c5d32 fixes that.
func RefusedMeters(version, datapathType string) bool {
	return datapathType == kernel && bugFix{{3, 3}: 7, {3, 4}: 5, {3, 5}: 3, {3, 6}: 1}.missingFrom(version)
}

// VulnerableFTPHelper reports whether a datapath has CVE-2026-34956, or its FTP helper can write past a packet's buffer
// when it translates an address. The commit f450e1b23 fixes the latter.
func VulnerableFTPHelper(version, datapathType string) bool {
	return datapathType == userspace && bugFix{{3, 3}: 10, {3, 4}: 7, {3, 5}: 5, {3, 6}: 4, {3, 7}: 2, {4, 0}: 1}.missingFrom(version)
}

// LeakedFragments reports whether conntrack adds expired fragments, and those that do not fit into a batch of packets, to the
// next batch of any zone. They then go where that batch goes. The commits 056a37d6d and 484208bd1 fix that.
func LeakedFragments(version, datapathType string) bool {
	return datapathType == userspace && bugFix{{3, 2}: 6, {3, 3}: 5, {3, 4}: 3, {3, 5}: 1}.missingFrom(version)
}

// UserspaceFixedIn names the releases without LeakedFragments and VulnerableFTPHelper, for a remedy.
const UserspaceFixedIn = "3.3.10, 3.4.7, 3.5.5, 3.6.4, 3.7.2, 4.0.1 or a later release of these branches"

// bugFix has the first release with a fix, by branch. Later branches have it from the start, and earlier ones never.
type bugFix map[[2]int]int

func (f bugFix) missingFrom(version string) bool {
	var major, minor, patch int
	if _, err := fmt.Sscanf(version, "%d.%d.%d", &major, &minor, &patch); err != nil {
		return false
	}
	if first, ok := f[[2]int{major, minor}]; ok {
		return patch < first
	}
	for branch := range f {
		if slices.Compare([]int{major, minor}, branch[:]) < 0 {
			return true
		}
	}
	return false
}
