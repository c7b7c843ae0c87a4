package bridgeconn

import (
	"context"
	"slices"
	"sync"

	"kvnet/southbound/openflow"
)

const (
	// backlogOfPort is above the burst of a port's meter.
	backlogOfPort = 256
	backlogSize   = 8 * backlogOfPort
)

// backlog has the packets that wait for a handler. When a handler lags, the switch's short queue drops those of all
// ports alike. This one drops those of the ports that send too many.
type backlog struct {
	packets chan *openflow.PacketIn

	mu      sync.Mutex
	waiting map[uint32]int // by input port
}

func newBacklog() *backlog {
	return &backlog{packets: make(chan *openflow.PacketIn, backlogSize), waiting: map[uint32]int{}}
}

// add copies a packet if there is room for it.
func (b *backlog) add(p openflow.PacketIn) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.waiting[p.InPort] == backlogOfPort || len(b.packets) == backlogSize {
		return
	}
	p.Data = slices.Clone(p.Data)
	b.waiting[p.InPort]++
	b.packets <- &p
}

// serve handles the packets in order, until that fails or ctx ends.
func (b *backlog) serve(ctx context.Context, handle func(openflow.PacketIn) error) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case p := <-b.packets:
			b.release(p.InPort)
			if err := handle(*p); err != nil {
				return err
			}
		}
	}
}

func (b *backlog) release(port uint32) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waiting[port]--
	if b.waiting[port] == 0 {
		delete(b.waiting, port)
	}
}
