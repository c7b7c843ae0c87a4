// Package slowreader says how long the server and the command wait for the reader of a capture.
package slowreader

import (
	"os"
	"time"

	"kvnet/northbound/api"
)

// Timeout is api.CaptureTimeout. A test of the binary can shorten it through the environment, but not extend it.
func Timeout() time.Duration {
	if d, err := time.ParseDuration(os.Getenv("KVNET_TEST_READER_TIMEOUT")); err == nil && d > 0 {
		return min(d, api.CaptureTimeout)
	}
	return api.CaptureTimeout
}
