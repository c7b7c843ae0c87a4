// The results beside this package are from "go test -json", with and without -short.
package sample

import (
	"testing"

	"kvnet/internal/test/testenv"
)

func long(t *testing.T) {
	if testing.Short() {
		t.Skip("a long test")
	}
}

func TestLong(t *testing.T) { long(t) }

func TestForgotten(t *testing.T) { t.Skip("needs a flag") }

func TestOfARelease(t *testing.T) {
	long(t)
	testenv.SkipUntilRelease(t, "make test-release")
}

func TestTable(t *testing.T) {
	t.Run("long", long)
	t.Run("forgotten", func(t *testing.T) { t.Skip("needs a kernel") })
}
