package workload

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"kvnet/integration/ovs"
)

// stream sends a numbered datagram at each interval.
type stream struct {
	*channel
	interval time.Duration
	sent     atomic.Int64
	checked  int // the first number that no check has covered
}

func (p servedPath) openStream(ctx context.Context, kind Kind) (*stream, error) {
	c, err := p.newChannel(kind)
	if err != nil {
		return nil, err
	}
	return &stream{channel: c, interval: p.interval()}, c.greet(ctx)
}

func (s *stream) run(ctx context.Context) {
	send := s.sendToServer
	if s.kind == Subscription {
		send = s.sendToClient
	}
	for tick(ctx, s.interval) {
		send(int(s.sent.Add(1) - 1))
	}
}

// expired subscribes again, as a client does that has received nothing for long.
func (s *stream) expired(ctx context.Context) {
	if s.kind == Subscription {
		_ = s.greet(ctx) // the next check reports a failure
		s.checked = int(s.sent.Load())
	}
}

func (s *stream) check(ctx context.Context, gap time.Duration) (Counts, error) {
	arrived := s.destination()
	first := s.checked
	now := int(s.sent.Load())
	var end int
	flows := until(ctx, func() bool {
		end = int(s.sent.Load())
		return len(arrived.missing(now, end)) < end-now
	})
	s.checked = end
	allowed := int(gap / s.interval)
	within(ctx, ovs.Patience(lateArrival), func() bool { return len(arrived.missing(first, end)) == 0 })

	lost := arrived.missing(first, end)
	counts := Counts{Sent: end - first, Lost: len(lost)}
	var duplicates int
	var previous time.Time
	for number := first; number < end; number++ {
		times := arrived.of(number)
		if len(times) == 0 {
			continue
		}
		duplicates += len(times) - 1
		if previous.IsZero() { // the gap may have begun with the first datagram
			previous = times[0].Add(-time.Duration(number-first+1) * s.interval)
		}
		counts.LongestGap = max(counts.LongestGap, times[0].Sub(previous))
		previous = times[0]
	}
	switch {
	case !flows:
		return counts, fmt.Errorf("it has stopped: %d of %d datagrams are missing", counts.Lost, counts.Sent)
	case duplicates > 0:
		return counts, fmt.Errorf("%d duplicates among %d datagrams", duplicates, counts.Sent)
	case counts.Lost > allowed:
		return counts, fmt.Errorf("%w: %d of %d, from number %d to %d, and %d may be", ErrLoss, counts.Lost, counts.Sent, lost[0]-first, lost[len(lost)-1]-first, allowed)
	}
	return counts, nil
}

func (p servedPath) checkFullSize(ctx context.Context) error {
	const (
		total   = 3000
		enough  = total * 95 / 100
		batch   = 15
		payload = 1472
	)
	c, err := p.newChannel(FullSize)
	if err != nil {
		return err
	}
	if err := setOption(c.client, unix.SOL_IP, unix.IP_MTU_DISCOVER, unix.IP_PMTUDISC_OMIT); err != nil {
		return err
	}
	began := time.Now()
	for number := range total {
		if number%batch == 0 {
			sleep(ctx, time.Duration(number)*time.Second/total-time.Since(began))
		}
		c.sendTo(p.To, number, payload)
	}
	arrived := func() int { return total - len(c.atServer.missing(0, total)) }
	if !within(ctx, lateArrival, func() bool { return arrived() >= enough }) {
		return fmt.Errorf("%d of %d have arrived", arrived(), total)
	}
	return nil
}
