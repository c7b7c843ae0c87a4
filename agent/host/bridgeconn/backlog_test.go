package bridgeconn

import (
	"errors"
	"io"
	"testing"

	"kvnet/southbound/openflow"
)

func TestAFloodLeavesRoomForANeighbour(t *testing.T) {
	const loud, quiet = 1, 2
	b := newBacklog()
	for range 2 * backlogSize {
		b.add(openflow.PacketIn{InPort: loud})
	}
	b.add(openflow.PacketIn{InPort: quiet})

	handled := map[uint32]int{}
	err := b.serve(t.Context(), func(p openflow.PacketIn) error {
		handled[p.InPort]++
		if len(b.packets) == 0 {
			return io.EOF
		}
		return nil
	})
	if !errors.Is(err, io.EOF) || handled[loud] != backlogOfPort || handled[quiet] != 1 || len(b.waiting) != 0 {
		t.Errorf("handled %v, and %v still count as waiting: %v", handled, b.waiting, err)
	}
}
