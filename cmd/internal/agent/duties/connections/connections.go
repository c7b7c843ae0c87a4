// Package connections writes the connection log of a host, from the packets that its bridges copy in flow.TableLog.
//
//	bridge ─▸ event ─▸ its port and decision ─▸ merged ─┬─▸ a queue for each namespace ─▸ JSON lines
//	                                                    └─▸ the port's recent connections
package connections

import (
	"context"
	"io"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/gopacket/gopacket/layers"
	"github.com/prometheus/client_golang/prometheus"

	"kvnet/cmd/internal/host/bridgeconn"
	"kvnet/handlers"
	"kvnet/internal/connlog"
	"kvnet/internal/pause"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
	"kvnet/southbound/openflow/wire"
)

const (
	// mergeTime is how long a line stands for equal ones. Each repeated SYN and unanswered datagram is new to conntrack.
	mergeTime = 10 * time.Second
	// maxMerged is more lines than a port's meter passes in that time. So it also limits a rule that has lost its meter.
	maxMerged = 1000
	// A switch may have a rule before the agent has heard of it. That many events wait for that long.
	maxEarly  = 1000
	earlyTime = 2 * time.Second
	// interval is the time between two readings of the meters, and between two calls of expire.
	interval = 2 * time.Second
	// flushTime bounds the wait for the output when the agent stops.
	flushTime = time.Second
)

// Config configures a Log.
type Config struct {
	// RunDir has the management sockets of the bridges.
	RunDir string
	Output io.Writer
	// NameOf returns the name that the VMs of a network know an address by, or "".
	NameOf func(network string, ip netip.Addr) string
	// Written and Lost count lines. Lost has one label, the reason.
	Written prometheus.Counter
	Lost    *prometheus.CounterVec
	// These get a failure, or nil when it has ended.
	ReportBridges, ReportOutput func(error)
}

// Log connects to no bridge before its first Update.
type Log struct {
	// Recent has the denied and audited connections of the logged ports.
	Recent *connlog.Recent

	nameOf  func(string, netip.Addr) string
	bridges *bridgeconn.Set
	output  *output

	handovers handovers

	mu      sync.Mutex
	sources connlog.Sources
	logged  map[connlog.PortID]map[connection]time.Time
	early   []event
}

// event is a packet that a bridge has copied.
type event struct {
	connection
	time time.Time
	port handlers.Subject
	zone uint32

	recoveryProbe bool
	mayBeResponse bool
}

// connection is what the events of a port must share to be merged.
type connection struct {
	tuple
	ingress bool
	list    uint32 // 0: no rule has matched
}

func newLog(c Config) *Log {
	l := &Log{Recent: connlog.NewRecent(), nameOf: c.NameOf, output: newOutput(c), logged: map[connlog.PortID]map[connection]time.Time{}}
	l.bridges = bridgeconn.New(bridgeconn.Config{RunDir: c.RunDir, ID: connlog.ControllerID, Open: l.open, Interval: interval, Report: c.ReportBridges})
	return l
}

// Update replaces the sources.
func (l *Log) Update(s connlog.Sources) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sources = s
	l.early = slices.DeleteFunc(l.early, l.record)
	l.bridges.Want(s.Bridges)
	l.Recent.Keep(s.Has)
}

// Sources returns those of the last Update.
func (l *Log) Sources() connlog.Sources {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sources
}

// Run logs until ctx ends. Nothing can interrupt a write to the standard output, so one that hangs is left to the end of the process.
func (l *Log) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { l.bridges.Run(ctx) })
	flushed := make(chan struct{})
	go func() {
		defer close(flushed)
		l.output.run(ctx)
	}()
	for pause.For(ctx, interval) {
		l.releaseHeld(time.Now().Add(-handoverMargin))
		l.expire()
	}
	select {
	case <-flushed:
	case <-time.After(flushTime):
	}
}

func (l *Log) open(_ string, conn *openflow.Local) bridgeconn.Handler {
	var m meters // it belongs to the goroutine that reads
	conn.OnMeterDrops = func(part []wire.MeterDrops, last bool) {
		m.add(part)
		if last {
			l.countDrops(m.finish())
		}
	}
	return bridgeconn.Handler{Tick: conn.RequestMeterDrops, Packet: func(p openflow.PacketIn) error {
		m.received++
		l.receive(p)
		return nil
	}}
}

func (l *Log) countDrops(byMeter map[uint32]uint64, overflowed uint64) {
	for mac, p := range l.Sources().Ports {
		l.output.lose(loss{overRate, subjectOf(mac, p)}, byMeter[p.Meter])
		delete(byMeter, p.Meter)
	}
	for _, packets := range byMeter {
		l.output.lose(loss{Reason: overRate}, packets)
	}
	l.output.lose(loss{Reason: switchQueue}, overflowed)
}

func eventOf(p openflow.PacketIn) (e event, ok bool) {
	e = event{time: time.Now(), port: handlers.Subject(p.Metadata), zone: p.Registers[handlers.RegZone]}
	var transport []byte
	e.tuple, transport, ok = tupleOf(p.Data)
	e.recoveryProbe = e.protocol == layers.IPProtocolTCP && isRecoveryProbe(transport)
	e.mayBeResponse = p.CTState&flow.CTNew != 0 && mayBeResponse(e.tuple, transport)
	e.ingress = p.Registers[handlers.RegDirection]&handlers.DirectionIngress != 0
	e.list = p.Registers[handlers.RegLog]
	// Rules are about the direction in which a connection was opened. An ICMP error does not have its addresses.
	isError := p.CTState&flow.CTRel != 0 && e.isICMP()
	if p.CTState&flow.CTRpl != 0 && !isError {
		e.tuple = tuple{protocol: e.protocol, source: e.destination, destination: e.source}
		e.ingress = !e.ingress
	}
	return e, ok
}

func (l *Log) receive(p openflow.PacketIn) {
	if e, ok := eventOf(p); ok && !l.handovers.hold(e) {
		l.add(e)
	}
}

func (l *Log) add(e event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.record(e):
	case len(l.early) < maxEarly:
		l.early = append(l.early, e)
	default:
		l.output.lose(loss{Reason: unknownSource}, 1)
	}
}

// record logs an event, if the sources explain it. The caller holds the lock.
func (l *Log) record(e event) (explained bool) {
	mac := e.port.MAC().String()
	port, hasPort := l.sources.Ports[mac]
	decision, hasList := l.sources.Lists[e.list]
	if !hasPort || uint32(port.Zone) != e.zone || !hasList && e.list != 0 {
		return false
	}
	if e.list == 0 {
		decision = connlog.Decision{Verdict: connlog.Deny}
	}
	// All VMs of a router get the probes for each other's connections. Anybody can imitate one, so those that pass are logged.
	if e.recoveryProbe && e.ingress && decision.Verdict == connlog.Deny {
		return true
	}
	id := connlog.PortID{MAC: mac, Created: port.Created}
	if l.logged[id] == nil {
		l.logged[id] = map[connection]time.Time{}
	}
	switch logged := l.logged[id]; {
	case e.time.Sub(logged[e.connection]) < mergeTime:
	case len(logged) >= maxMerged:
		l.output.lose(loss{overRate, subjectOf(mac, port)}, 1)
	default:
		logged[e.connection] = e.time
		line := l.lineOf(e, subjectOf(mac, port), decision)
		l.output.add(line)
		if decision.Verdict != connlog.Allow {
			l.Recent.Add(id, line.summary())
		}
	}
	return true
}

func (l *Log) lineOf(e event, s subject, d connlog.Decision) *line {
	out := &line{
		Time: e.time.UTC(), Decision: d, Direction: connlog.Egress, subject: s, Protocol: e.protocolName(),
		Source: e.source.Addr(), SourcePort: e.source.Port(), Destination: e.destination.Addr(), DestinationPort: e.destination.Port(),
	}
	if e.ingress {
		out.Direction = connlog.Ingress
	}
	if e.port != handlers.ClusterSubjectOf(e.port.MAC()) { // that peer is no VM, whatever its address
		out.PeerName = l.nameOf(s.Network, out.peer())
	}
	return out
}

func (l *Log) expire() {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	for id, logged := range l.logged {
		maps.DeleteFunc(logged, func(_ connection, at time.Time) bool { return now.Sub(at) >= mergeTime })
		if len(logged) == 0 {
			delete(l.logged, id)
		}
	}
	waiting := len(l.early)
	l.early = slices.DeleteFunc(l.early, func(e event) bool { return now.Sub(e.time) >= earlyTime })
	l.output.lose(loss{Reason: unknownSource}, uint64(waiting-len(l.early)))
}
