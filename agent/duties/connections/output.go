package connections

import (
	"context"
	"encoding/json"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kvnet/internal/pause"
)

const (
	// maxQueued holds the lines of four seconds at a node's full rate.
	maxQueued = 8000
	// maxLosses bounds the losses that name their port.
	maxLosses = 4096
)

// output queues lines, so that only its own goroutine waits for the writer. Namespaces take turns.
type output struct {
	writer  io.Writer
	written prometheus.Counter
	lost    *prometheus.CounterVec
	report  func(error)
	ready   chan struct{}
	// failure is that of the last write. It belongs to run.
	failure error

	mu     sync.Mutex
	queues map[string][]*line // by namespace; none is empty
	turns  []string           // the keys of queues
	queued int
	losses map[gap]uint64
}

func newOutput(c Config) *output {
	for _, r := range []reason{overRate, overAuditRate, restarted, ofSNAT, switchQueue, unknownSource, slowOutput, atHandover} {
		c.Lost.WithLabelValues(string(r))
	}
	return &output{
		writer: c.Output, written: c.Written, lost: c.Lost, report: c.ReportOutput,
		ready: make(chan struct{}, 1), queues: map[string][]*line{}, losses: map[gap]uint64{},
	}
}

func (o *output) add(l *line) {
	if dropped := o.push(l); dropped != nil {
		o.lose(dropped.unwritten(), 1)
	}
	pause.Wake(o.ready)
}

// push queues a line. If there is no room, it drops the newest line of the namespace that has the most.
func (o *output) push(l *line) (dropped *line) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.queued == maxQueued {
		longest := slices.MaxFunc(o.turns, func(a, b string) int { return len(o.queues[a]) - len(o.queues[b]) })
		last := len(o.queues[longest]) - 1
		if last <= len(o.queues[l.Namespace]) {
			return l
		}
		dropped = o.queues[longest][last]
		o.queues[longest] = slices.Delete(o.queues[longest], last, last+1)
		o.queued--
	}
	if len(o.queues[l.Namespace]) == 0 {
		o.turns = append(o.turns, l.Namespace)
	}
	o.queues[l.Namespace] = append(o.queues[l.Namespace], l)
	o.queued++
	return dropped
}

// pop returns nil if no line waits.
func (o *output) pop() *line {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.queued == 0 {
		return nil
	}
	namespace := o.turns[0]
	o.turns = o.turns[1:]
	queue := o.queues[namespace]
	if len(queue) == 1 {
		delete(o.queues, namespace)
	} else {
		o.queues[namespace] = queue[1:]
		o.turns = append(o.turns, namespace)
	}
	o.queued--
	return queue[0]
}

func (o *output) lose(why loss, lines uint64) {
	if lines > 0 {
		o.lost.WithLabelValues(string(why.Reason)).Add(float64(lines))
		o.remember(gap{loss: why}, lines)
	}
}

// mark reports that an unknown number of lines may be missing.
func (o *output) mark(why loss) {
	o.lost.WithLabelValues(string(why.Reason)).Inc()
	o.remember(gap{why, true}, 1)
}

func (o *output) remember(why gap, lines uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.losses) >= maxLosses && o.losses[why] == 0 {
		why.subject = subject{}
	}
	o.losses[why] += lines
}

// run writes until ctx has ended and nothing is left.
func (o *output) run(ctx context.Context) {
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for {
		select {
		case <-o.ready:
			if o.writeLine() {
				pause.Wake(o.ready)
			}
		case <-ticker.C:
			o.writeLosses()
		case <-ctx.Done():
			if !o.writeLine() {
				o.writeLosses()
				return
			}
		}
	}
}

func (o *output) writeLine() (found bool) {
	switch l := o.pop(); {
	case l == nil:
		return false
	case !o.write(l):
		o.lose(l.unwritten(), 1)
	case l.Verdict != "":
		o.written.Inc()
	}
	return true
}

func (o *output) writeLosses() {
	o.mu.Lock()
	losses := o.losses
	o.losses = map[gap]uint64{}
	o.mu.Unlock()
	for why, lines := range losses {
		if !o.write(lossLine{time.Now().UTC(), lines, why}) {
			o.remember(why, lines)
		}
		o.writeLine() // a slow writer must not be kept busy by one namespace's losses
	}
}

// write makes one call for a line, so that it stays whole beside the agent's own messages.
func (o *output) write(value any) (ok bool) {
	err := json.NewEncoder(o.writer).Encode(value)
	if err != nil || o.failure != nil {
		o.report(err)
	}
	o.failure = err
	return err == nil
}
