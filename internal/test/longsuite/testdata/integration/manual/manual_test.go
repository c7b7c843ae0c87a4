package manual

import (
	"os"
	"testing"

	"kvnet/integration/sample"
)

func TestManual(t *testing.T) {
	if _, err := os.ReadFile("../../manual.md"); err != nil {
		t.Fatal(err)
	}
	sample.Run(t)
}
