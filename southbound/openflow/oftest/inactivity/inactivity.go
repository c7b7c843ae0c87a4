// Package inactivity gives simulated switches the inactivity probe of Open vSwitch.
package inactivity

import (
	"errors"
	"net"
	"time"
)

// Interval is the inactivity_probe of managed bridges.
const Interval = 5 * time.Second

// Reader reads from a controller, and owns the connection's read deadline.
type Reader struct {
	Conn net.Conn
	// Probe sends an echo request.
	Probe func()
}

// Read probes after an Interval without data, and times out after another. Any data counts as a response.
func (r Reader) Read(b []byte) (int, error) {
	n, err := r.readForInterval(b)
	if e, ok := errors.AsType[net.Error](err); !ok || !e.Timeout() {
		return n, err
	}
	if n > 0 {
		return n, nil
	}
	r.Probe()
	return r.readForInterval(b)
}

func (r Reader) readForInterval(b []byte) (int, error) {
	if err := r.Conn.SetReadDeadline(time.Now().Add(Interval)); err != nil {
		return 0, err
	}
	return r.Conn.Read(b)
}
