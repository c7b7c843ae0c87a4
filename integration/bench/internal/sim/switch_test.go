package sim

import (
	"bytes"
	"maps"
	"math"
	"math/rand/v2"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"kvnet/southbound/openflow/wire"
)

// flowMod has an empty match, so the priority is the key of its rule.
func flowMod(command uint8, priority uint16, cookie, mask uint64) []byte {
	b := []byte{wire.Version, wire.TypeFlowMod, 0, 56, 25: command, 49: 1, 51: 4, 55: 0}
	be.PutUint64(b[8:], cookie)
	be.PutUint64(b[16:], mask)
	be.PutUint16(b[30:], priority)
	return b
}

// received returns the messages that were queued since the last call.
func received(c *controller) (messages [][]byte) {
	for r := wire.NewReader(c.queued); ; {
		_, msg, err := r.Next()
		if err != nil {
			return messages
		}
		messages = append(messages, slices.Clone(msg))
	}
}

func TestDumpEqualsMessagesAppliedOneByOne(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	s, c := NewSwitch(1), &controller{}
	want := map[uint16]uint64{} // cookies by priority
	for round := range 100 {
		var bundle []byte
		for range random.IntN(300) {
			priority, cookie := uint16(random.IntN(4000)), random.Uint64N(1000)
			switch random.IntN(10) {
			case 0:
				bundle = append(bundle, flowMod(flowDelete, 0, cookie, math.MaxUint64)...)
				maps.DeleteFunc(want, func(_ uint16, have uint64) bool { return have == cookie })
			case 1:
				bundle = append(bundle, flowMod(flowDeleteStrict, priority, 0, 0)...)
				delete(want, priority)
			default:
				bundle = append(bundle, flowMod(flowAdd, priority, cookie, 0)...)
				want[priority] = cookie
			}
		}
		if !s.apply(bundle) || !s.multipart(c, 1, wire.MultipartFlow, []byte{wire.AllTables, 31: 0}) {
			t.Fatal("a message is not simulated")
		}
		got := map[uint16]uint64{}
		for _, part := range received(c) {
			if err := wire.EachFlow(part[16:], func(f *wire.FlowStats) { got[f.Priority] = f.Cookie }); err != nil {
				t.Fatal(err)
			}
		}
		if !maps.Equal(got, want) || s.Status().Rules != len(want) {
			t.Fatalf("round %d: the rules differ: %d dumped, %d counted, want %d", round, len(got), s.Status().Rules, len(want))
		}
	}
}

func TestASwitchProbesAnIdleControllerAndDisconnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn, idle := net.Pipe()
		go NewSwitch(1).serve(t.Context(), conn)
		began := time.Now()
		var types []uint8
		for r := wire.NewReader(idle); ; {
			h, _, err := r.Next()
			if err != nil {
				break
			}
			types = append(types, h.Type)
		}
		if !slices.Equal(types, []uint8{wire.TypeHello, wire.TypeEchoRequest}) || time.Since(began) != 10*time.Second {
			t.Errorf("the switch sent messages of the types %v, and disconnected after %s", types, time.Since(began))
		}
	})
}

func TestFormerMasterCannotWriteOrReturn(t *testing.T) {
	s := NewSwitch(1)
	for range 2 {
		conn, _ := net.Pipe()
		s.controllers = append(s.controllers, &controller{conn: conn, queued: new(bytes.Buffer)})
	}
	former, next := s.controllers[0], s.controllers[1]
	master := func(generation uint32) []byte {
		return append([]byte{wire.Version, wire.TypeRoleRequest, 0, 24}, words(1, wire.RoleMaster, 0, 0, generation)...)
	}
	for i, step := range []struct {
		from    *controller
		msg     []byte
		refused bool
	}{
		{former, master(1), false},
		{next, master(2), false},
		{former, flowMod(flowAdd, 1, 1, 0), true},
		{former, master(1), true},
		{next, flowMod(flowAdd, 2, 1, 0), false},
	} {
		s.handle(step.from, wire.Header{Type: step.msg[1]}, step.msg)
		if refused := slices.ContainsFunc(received(step.from), func(msg []byte) bool { return msg[1] == wire.TypeError }); refused != step.refused {
			t.Errorf("step %d: refused is %t", i, refused)
		}
	}
	if n := s.Status().FlowMods; n != 1 {
		t.Errorf("%d flow-mods, want 1", n)
	}
}
