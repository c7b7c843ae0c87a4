package moving

import (
	"context"
	"encoding/binary"
	"log/slog"
	"sync/atomic"
	"time"

	"kvnet/model"
	"kvnet/southbound/flow"
)

// Mover takes in what the listener hears.
type Mover interface {
	// Heard says that a VM has spoken from the port of that number of a switch.
	Heard(ctx context.Context, mac model.MAC, sw model.DPID, port uint32) error
}

const (
	queueLen    = 256             // packets that wait to be looked at
	moveTimeout = 5 * time.Second // to store a VM's new place
)

// Listener hears VMs speak from the interfaces that they move to. It works for the leader
// only, while Run runs. A packet that is lost does no harm: the hypervisor sends several.
type Listener struct {
	mover   Mover
	log     *slog.Logger
	queue   chan heard
	running atomic.Bool
}

type heard struct {
	mac  model.MAC
	sw   model.DPID
	port uint32
}

// NewListener makes a Listener.
func NewListener(m Mover, log *slog.Logger) *Listener {
	return &Listener{mover: m, log: log, queue: make(chan heard, queueLen)}
}

// HandlePacketIn takes in a packet that the handler's rules have sent. It never blocks, and
// frame is not used afterwards.
func (l *Listener) HandlePacketIn(sw model.DPID, inPort uint32, frame []byte) {
	const addresses = 12
	if !l.running.Load() || len(frame) < addresses+2 || binary.BigEndian.Uint16(frame[addresses:]) != flow.EthTypeRARP {
		return
	}
	select {
	case l.queue <- heard{model.MAC(frame[6:addresses]), sw, inPort}:
	default: // the hypervisor repeats it
	}
}

// Run works until ctx ends.
func (l *Listener) Run(ctx context.Context) error {
	l.running.Store(true)
	defer l.running.Store(false)
	for {
		select {
		case x := <-l.queue:
			store, cancel := context.WithTimeout(ctx, moveTimeout)
			err := l.mover.Heard(store, x.mac, x.sw, x.port)
			cancel()
			if err != nil && ctx.Err() == nil {
				l.log.Error("cannot store the port binding of a migrated VM", "port", x.mac, "error", err)
			}
		case <-ctx.Done():
			return nil
		}
	}
}
