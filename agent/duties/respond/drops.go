package respond

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kvnet/agent/host/bridgeconn"
	"kvnet/southbound/externalids"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
	"kvnet/southbound/openflow/wire"
)

const (
	// A reading costs the switch a request to the kernel for each meter. So it waits for some time, and for so many
	// packets. A meter passes far more before it drops any.
	readingInterval = 5 * time.Second
	readingPackets  = 100

	// reportFor is how long a drop stays in the host report.
	reportFor = 10 * time.Minute
	// maxReported leaves room there for other problems.
	maxReported = 3
)

// dropReport says which meters have dropped oversized packets.
type dropReport struct {
	total prometheus.Counter

	mu   sync.Mutex
	last map[uint32]time.Time // by meter
}

// withReadings makes the connection for fragments read their meters.
func (d *dropReport) withReadings(conn *openflow.Local, h bridgeconn.Handler) bridgeconn.Handler {
	conn.OnMeterDrops = d.reader()
	var packets atomic.Int64
	var requested time.Time
	request := func() error {
		if !requested.IsZero() && (time.Since(requested) < readingInterval || packets.Load() < readingPackets) {
			return nil
		}
		requested = time.Now()
		packets.Store(0)
		return conn.RequestMeterDrops()
	}
	return bridgeconn.Handler{
		Tick: func() error { return errors.Join(request(), h.Tick()) },
		Packet: func(p openflow.PacketIn) error {
			packets.Add(1)
			return h.Packet(p)
		},
	}
}

// reader returns the function that takes in the readings of one connection. The first may show drops of any age, so it is only the baseline.
func (d *dropReport) reader() func(part []wire.MeterDrops, last bool) {
	var previous map[uint32]uint64
	current := map[uint32]uint64{}
	return func(part []wire.MeterDrops, last bool) {
		for _, m := range part {
			if m.ID < flow.MeterIDAgentFragments || m.ID > flow.MeterIDGatewayFragments {
				continue
			}
			current[m.ID] = m.Packets
			dropped := m.Packets
			if previous[m.ID] <= dropped { // or else the meter is a new one
				dropped -= previous[m.ID]
			}
			if previous != nil && dropped > 0 {
				d.add(m.ID, dropped)
			}
		}
		if last {
			previous = current
			current = map[uint32]uint64{}
		}
	}
}

func (d *dropReport) add(meter uint32, packets uint64) {
	d.total.Add(float64(packets))
	d.mu.Lock()
	defer d.mu.Unlock()
	d.last[meter] = time.Now()
}

// problems returns the lines of the host report, that of the whole gateway first.
func (d *dropReport) problems(now time.Time) (lines []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.last, func(_ uint32, at time.Time) bool { return now.Sub(at) > reportFor })
	for _, meter := range slices.Backward(slices.Sorted(maps.Keys(d.last))) {
		lines = append(lines, fmt.Sprintf(externalids.FragmentMeter+" has dropped packets, because over %d a second exceeded an MTU", meter, flow.RateOf(meter)))
	}
	return lines[:min(len(lines), maxReported)]
}
