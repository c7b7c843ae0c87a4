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
	// The nodes whose bridges another kvnet manages, and which are taken over too.
	Hosts []string `json:"hosts,omitempty"`
	// The owners with missing dependencies, whose rules are not added yet.
	Waiting []WaitingView `json:"waiting" validate:"required"`
	// The VMs that would lose connectivity, and the bridges that are skipped.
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
	// The rules that are removed.
	RemovedRules []RemovedRule `json:"removedRules" validate:"required"`
	// Why the adoption failed or is incomplete; empty on success.
	Error string `json:"error" validate:"required"`
} // @name AdoptedSwitch

// RemovedRule is a rule that an adoption removes.
type RemovedRule struct {
	// The rule in ovs-ofctl syntax.
	Rule string `json:"rule" validate:"required"`
	// The rule's purpose if kvnet does not support it; otherwise empty.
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
