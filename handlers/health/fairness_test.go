package health

import (
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"kvnet/model"
)

// occupy adds balancers whose members never reply. Each is a share of its own, as a namespace is.
func (w *world) occupy(shares, members int, timeout int32) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var dead []netip.Addr
	for i := range members {
		ip := netip.AddrFrom4([4]byte{10, 10, byte(1 + i>>8), byte(i)})
		dead, w.slow[ip] = append(dead, ip), true
		w.Put(&model.Port{MAC: model.MAC{2, 0, 0, 0, byte(1 + i>>8), byte(i)}, NetworkID: "net1", IP: ip, DeviceID: "of:00000000000000c1"})
	}
	for i := range shares {
		w.write(fmt.Sprint("dead", i), &model.HealthCheck{Type: model.CheckPing, Interval: new(int32(1)), Timeout: &timeout}, dead...)
	}
}

func TestSharesWithDeadMembersLeaveSlotsForOthers(t *testing.T) {
	for _, c := range []struct {
		shares, members int
		timeout         int32
		within          time.Duration
	}{
		{4, 2 * ofBalancer, 30, time.Second},
		{20, ofBalancer, 30, time.Second},
		{atOnce + 10, 4, 5, 10 * time.Second}, // every share gets one check first, which takes two timeouts
	} {
		during(t, nil, func(w *world) {
			w.occupy(c.shares, c.members, c.timeout)
			time.Sleep(2 * time.Second)
			synctest.Wait()
			w.write("lb", everySecond, first)
			w.expect(fmt.Sprint("beside ", c.shares, " shares"), c.within, up(first))
			if w.most > atOnce {
				t.Errorf("%d checks at once", w.most)
			}
		})
	}
}
