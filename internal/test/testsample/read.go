package testsample

import (
	"os"
	"testing"
)

// Read returns the contents of a sample.
func Read(t testing.TB, file string) []byte {
	t.Helper()
	contents, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return contents
}
