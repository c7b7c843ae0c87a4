// Package checkup says what kvnet check prints in a lab.
package checkup

import (
	"fmt"
	"regexp"
)

// Healthy matches output with no problem and a number of warnings. It does not count the warnings about fragments and
// the FTP helper, which depend on the machine's Open vSwitch.
func Healthy(warnings int) *regexp.Regexp {
	const (
		known   = `WARNING \[(fragments|ftp-helper)\].*`
		summary = `Problems: 0\. Warnings: %d\.`
	)
	return regexp.MustCompile(fmt.Sprintf("(?s)"+summary+"|"+known+summary+"|"+known+known+summary, warnings, warnings+1, warnings+2))
}
