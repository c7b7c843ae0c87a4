package warning

import (
	"fmt"
	"testing"

	"kvnet/northbound/api/lint"
	"kvnet/northbound/diagnosis"
)

func TestOnlyAdvisoryChecksCanBeIgnored(t *testing.T) {
	for _, check := range diagnosis.Checks {
		ignored, mistakes := ParseIgnored("Typo, " + check.Name)
		left := List{New(check, "text")}.Without(ignored...)
		if isAdvisory := check.Severity == lint.Advisory; isAdvisory != (len(left) == 0) || len(mistakes) != 1+len(left) {
			t.Errorf("%s: %q are left, with the mistakes %q", check.Name, left.Texts(), mistakes.Texts())
		}
	}
}

func TestAWrappedWarningKeepsItsCheckAndText(t *testing.T) {
	err := fmt.Errorf("web: %w", New(diagnosis.IdleField, "%s is idle", "{100%}"))
	if CheckOf(err) != diagnosis.IdleField || err.Error() != "web: {100%} is idle [IdleField]" {
		t.Errorf("%v is from %v", err, CheckOf(err))
	}
}
