package connections

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"github.com/gopacket/gopacket/layers"

	"kvnet/agent/host/conntrack"
	"kvnet/internal/pause"
	"kvnet/model/connlog"
)

const (
	// gatewayRate is how many translations a second the namespaces on a gateway share. A port gets at most as many as on its worker.
	gatewayRate = 10000
	// retryInterval is how often a translation is tried again, until earlyTime has passed.
	retryInterval = 200 * time.Millisecond
)

// snatLog writes a line for each connection that a gateway translates for a logged port.
type snatLog struct {
	output      *output
	sources     func() connlog.Sources
	masqueraded func(conntrack.Translation) (netip.AddrPort, error)
	waiting     chan struct{}

	mu sync.Mutex
	// unknown may be of a port that the agent has yet to hear of. unmasqueraded have yet to pass the node egress.
	unknown, unmasqueraded []translation
	budget                 snatBudget
}

type translation struct {
	conntrack.Translation
	time time.Time
	port subject
}

func newSNATLog(l *Log) *snatLog {
	return &snatLog{output: l.output, sources: l.Sources, masqueraded: conntrack.Masqueraded, waiting: make(chan struct{}, 1)}
}

func (s *snatLog) add(t conntrack.Translation) {
	s.attribute(translation{Translation: t, time: time.Now()})
}

// attribute finds the port of a translation.
func (s *snatLog) attribute(t translation) {
	router := s.sources().Routers[t.Zone]
	port, logged := router.PortOf(t.Source.Addr())
	t.port = subject(port)
	switch {
	case !logged:
		s.retryLater(&s.unknown, t)
	case !s.admit(t.port):
		s.output.lose(loss{ofSNAT, t.port}, 1)
	case router.NodeEgress:
		s.followMasquerade(t)
	default:
		s.output.add(t.line(t.Public))
	}
}

// followMasquerade asks the host for its translation. A connection that the host has refused has none, and gets a line without.
func (s *snatLog) followMasquerade(t translation) {
	public, err := s.masqueraded(t.Translation)
	switch {
	case err == nil && (public.IsValid() || time.Since(t.time) >= earlyTime):
		s.output.add(t.line(public))
	case !s.retryLater(&s.unmasqueraded, t):
		s.output.lose(loss{ofSNAT, t.port}, 1)
	}
}

func (s *snatLog) retryLater(queue *[]translation, t translation) (queued bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(*queue) == maxEarly || time.Since(t.time) >= earlyTime {
		return false
	}
	*queue = append(*queue, t)
	pause.Wake(s.waiting)
	return true
}

func (s *snatLog) take(queue *[]translation) []translation {
	s.mu.Lock()
	defer s.mu.Unlock()
	taken := *queue
	*queue = nil
	return taken
}

// retry works off the queues until ctx ends.
func (s *snatLog) retry(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.waiting:
		}
		pause.For(ctx, retryInterval)
		for _, t := range s.take(&s.unmasqueraded) {
			s.followMasquerade(t)
		}
		for _, t := range s.take(&s.unknown) {
			s.attribute(t)
		}
	}
}

func (t translation) line(public netip.AddrPort) *line {
	inside := tuple{protocol: layers.IPProtocol(t.Protocol), source: t.Source, destination: t.Destination}
	out := newLine(t.time, t.port, inside)
	out.PublicAddress = public.Addr()
	if inside.hasPorts() {
		out.PublicPort = public.Port()
	} else {
		out.SourcePort = 0
		out.DestinationPort = 0
	}
	return out
}

// snatBudget counts the lines of one second.
type snatBudget struct {
	began      time.Time
	ports      map[subject]int
	namespaces map[string]int
}

// admit divides the gateway's rate among the namespaces that are using it.
func (s *snatLog) admit(port subject) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := &s.budget
	if time.Since(b.began) >= time.Second {
		*b = snatBudget{began: time.Now(), ports: map[subject]int{}, namespaces: map[string]int{}}
	}
	if b.ports[port] == connlog.NodeRate || b.namespaces[port.Namespace]*len(b.namespaces) >= gatewayRate {
		return false
	}
	b.ports[port]++
	b.namespaces[port.Namespace]++
	return true
}
