package inactivity

import (
	"errors"
	"net"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestAControllerIsProbedAndTimesOutOnlyIfItDoesNotRespond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn, controller := net.Pipe()
		defer conn.Close()
		began := time.Now()
		var probes []time.Duration
		r := Reader{conn, func() { probes = append(probes, time.Since(began)) }}
		time.AfterFunc(9*time.Second, func() { _, _ = controller.Write([]byte{1}) })
		if n, err := r.Read(make([]byte, 1)); n != 1 || err != nil {
			t.Fatalf("read %d bytes of a late response: %v", n, err)
		}
		_, err := r.Read(make([]byte, 1))
		if !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(began) != 19*time.Second {
			t.Errorf("the read ends after %s with %v", time.Since(began), err)
		}
		if want := []time.Duration{5 * time.Second, 14 * time.Second}; !slices.Equal(probes, want) {
			t.Errorf("probes at %v, want %v", probes, want)
		}
	})
}
