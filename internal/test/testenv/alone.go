package testenv

import (
	"os"
	"strings"
	"sync"
	"testing"
)

// onlyAloneVariable is set by .ci/test while it runs only tests that call Alone.
const onlyAloneVariable = "KVNET_TEST_ONLY_ALONE"

// aloneTests has the names of the tests that have called Alone.
var aloneTests sync.Map

// Alone marks a test that asserts a packet loss or a deadline, and so must not compete with the compiler or with the
// bulk of the tests. Call it first in the test function itself, in place of t.Parallel. .ci/test finds it there, and
// runs such tests last, a few at a time. A plain go test runs it while no other test of its package runs,
// and the long suite while no other test runs at all.
func Alone(t *testing.T) {
	t.Helper()
	Prefer(t, IdleMachine)
	aloneTests.Store(t.Name(), true)
	if os.Getenv(onlyAloneVariable) != "" {
		t.Parallel()
	} else {
		t.Setenv(onlyAloneVariable, "") // makes t.Parallel panic
	}
}

// RequireAlone is for the helpers that make such assertions. It fails a test that has not called Alone.
func RequireAlone(t testing.TB) {
	t.Helper()
	name, _, _ := strings.Cut(t.Name(), "/")
	if _, ok := aloneTests.Load(name); !ok {
		t.Error("this test asserts a loss or a deadline, so it must call testenv.Alone")
	}
}
