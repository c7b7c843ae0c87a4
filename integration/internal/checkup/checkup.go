// Package checkup says what kvnet check prints in a lab.
package checkup

import (
	"fmt"
	"regexp"
)

// Healthy matches output with no problem and a number of warnings. It does not count the warning about fragments, which
// depends on the machine's Open vSwitch.
func Healthy(warnings int) *regexp.Regexp {
	const summary = `Problems: 0\. Warnings: %d\.`
	return regexp.MustCompile(fmt.Sprintf(summary+`|(?s:WARNING \[fragments\].*)`+summary, warnings, warnings+1))
}
