package testenv

import (
	"errors"
	"testing"
	"time"
)

// Timeout bounds the wait for something that must happen. A passing test never waits that long.
const Timeout = time.Minute

// Eventually repeats check until it returns nil, and fails the test with its last error after Timeout.
func Eventually(t testing.TB, what string, check func() error) {
	t.Helper()
	Within(t, Timeout, what, check)
}

// Until is Eventually for a condition that has nothing to report.
func Until(t testing.TB, what string, holds func() bool) {
	t.Helper()
	Eventually(t, what, func() error {
		if !holds() {
			return errors.New("the condition is false")
		}
		return nil
	})
}

// Within is Eventually with another timeout.
func Within(t testing.TB, timeout time.Duration, what string, check func() error) {
	t.Helper()
	began := time.Now()
	for {
		err := check()
		if err == nil {
			return
		}
		waited := time.Since(began)
		if waited > timeout {
			t.Fatalf("%s: not within %s: %v", what, timeout, err)
		}
		// Many checks start a process, so a long wait polls less often.
		time.Sleep(min(5*time.Millisecond+waited/4, max(250*time.Millisecond, waited/10), 2*time.Second))
	}
}
