package agent

import (
	"testing"

	"kvnet/internal/textfile/textfiletest"
)

func TestATokenIsReadInEveryEncoding(t *testing.T) {
	t.Parallel()
	for form, file := range textfiletest.Files(t, "abc.def\n") {
		if got, err := readToken("--token-file", file); err != nil || got != "abc.def" {
			t.Errorf("%s: %q, %v", form, got, err)
		}
	}
}
