package needs

import (
	"testing"

	"kvnet/integration/sample"
	"kvnet/internal/test/testenv"
)

func TestAlone(t *testing.T) {
	testenv.Alone(t)
	sample.Run(t)
}

func TestTable(t *testing.T) {
	t.Run("here", sample.Run)
	t.Run("own lab", func(t *testing.T) {
		testenv.Separate(t)
		sample.Run(t)
	})
	t.Run("flag(s)", func(t *testing.T) {
		testenv.Need(t, "-flag")
		sample.Run(t)
	})
	t.Run("release", func(t *testing.T) { testenv.SkipUntilRelease(t, "make test-release") })
}

func TestRepeated(t *testing.T) {
	testenv.Repeat(t, "-flag")
	sample.Run(t)
}
