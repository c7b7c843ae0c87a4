package testenv

import (
	"os"
	"testing"
)

const aloneVariable = "KVNET_TEST_ALONE"

// Alone marks a test that asserts a packet loss or a deadline. Call it in the test function itself, where .ci/test
// finds it, and runs the test while no other one runs.
func Alone(t *testing.T) {
	t.Setenv(aloneVariable, "1") // also makes t.Parallel panic
}

// RequireAlone is for the helpers that make such assertions. It fails a test that has not called Alone.
func RequireAlone(t testing.TB) {
	t.Helper()
	if os.Getenv(aloneVariable) == "" {
		t.Error("this test asserts a loss or a deadline, so it must call testenv.Alone")
	}
}
