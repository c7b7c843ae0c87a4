package api

import (
	"fmt"
	"strconv"
	"strings"

	"kvnet/model"
)

// AdoptReport is the answer of POST /kvnet/v1/adopt.
type AdoptReport struct {
	Switches []AdoptView `json:"switches" validate:"required"`
	// Waiting says whose rules are not whole yet, and so not among those that
	// are added.
	Waiting []WaitingView `json:"waiting" validate:"required"`
	// Warnings say which VMs lose their traffic, and which bridges are left out.
	Warnings []string `json:"warnings,omitempty"`
} // @name AdoptionReport

// AdoptView says what an adoption does, or has done, on a switch. Matched rules
// are either replaced by one of kvnet's or removed; those added replace none.
type AdoptView struct {
	ID       string `json:"id" validate:"required"`
	Matched  int    `json:"matched" validate:"required"`
	Replaced int    `json:"replaced" validate:"required"`
	Removed  int    `json:"removed" validate:"required"`
	Groups   int    `json:"groups" validate:"required"`
	Added    int    `json:"added" validate:"required"`
	// RemovedRules are the rules that are removed.
	RemovedRules []RemovedRule `json:"removedRules" validate:"required"`
	// Error says why nothing, or not everything, was done; empty: all is well.
	Error string `json:"error" validate:"required"`
} // @name AdoptedSwitch

// RemovedRule is a rule that an adoption removes.
type RemovedRule struct {
	// Rule is the rule as ovs-ofctl writes it.
	Rule string `json:"rule" validate:"required"`
	// Unsupported says what the rule is for, if kvnet has no handler for that; empty: it
	// has one.
	Unsupported string `json:"unsupported" validate:"required"`
} // @name RemovedRule

// ParseCookie reads a cookie with its mask, VALUE/MASK. Without a mask all bits count.
func ParseCookie(text string) (cookie, mask uint64, err error) {
	value, bits, masked := strings.Cut(text, "/")
	if cookie, err = strconv.ParseUint(value, 0, 64); err != nil {
		return 0, 0, fmt.Errorf("%q is not a 64-bit number; the form is 0x00b5000000000000/0xffff000000000000", model.Shown(value))
	}
	mask = ^uint64(0)
	if masked {
		if mask, err = strconv.ParseUint(bits, 0, 64); err != nil {
			return 0, 0, fmt.Errorf("the mask %q is not a 64-bit number; the form is 0x00b5000000000000/0xffff000000000000", model.Shown(bits))
		}
	}
	return cookie, mask, nil
}
