// Package connections writes the connection log of a host, from the packets that its bridges copy in flow.TableLog.
//
//	bridge ─▸ event ─▸ its port and decision ─▸ merged ─┬─▸ a queue for each namespace ─▸ JSON lines
//	                                                    └─▸ the port's recent connections
//
// On a gateway, conntrack's translations become lines too (snat.go).
package connections

import (
	"context"
	"io"
	"iter"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/gopacket/gopacket/layers"
	"github.com/prometheus/client_golang/prometheus"

	"kvnet/agent/host/bridgeconn"
	"kvnet/handlers"
	"kvnet/internal/pause"
	"kvnet/internal/unwind"
	"kvnet/model"
	"kvnet/model/connlog"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
	"kvnet/southbound/openflow/wire"
)

const (
	// mergeTime is how long a line stands for equal ones. Each repeated SYN and unanswered datagram is new to conntrack.
	mergeTime = 10 * time.Second
	// A port's two meters pass less than mergedSeconds of its rate until a line expires. So that, or at least maxMerged
	// lines, also limits a rule that has lost its meter.
	mergedSeconds = 30
	maxMerged     = 1000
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
	// filters belong to the latest connection to each wanted bridge.
	filters map[string]*filter
	// inherited are the bridges that may have been logged before this agent knew, until it has connected to them.
	inherited map[string]bool
	// copies counts the packets of each port in this interval, and earlierCopies in the one before.
	copies, earlierCopies map[string]uint32
	// auditsChanged wakes stampAudits.
	auditsChanged chan struct{}
}

// event is a packet that a bridge has copied.
type event struct {
	connection
	time   time.Time
	port   handlers.Subject
	zone   uint32
	sender model.MAC
	// repeated says that this audit has logged the established connection before.
	repeated bool

	recoveryProbe bool
	mayBeResponse bool
	// resetByServer says that the port is the client, and that the packet is a TCP reset for it.
	resetByServer bool
}

// connection is what the events of a port must share to be merged.
type connection struct {
	tuple
	ingress bool
	list    uint32 // 0: no rule has matched
	// verdict is that of the list, which keeps its number when its group begins or ends an audit.
	verdict connlog.Verdict
}

func newLog(c Config) *Log {
	l := &Log{Recent: connlog.NewRecent(), nameOf: c.NameOf, output: newOutput(c), logged: map[connlog.PortID]map[connection]time.Time{}}
	l.filters = map[string]*filter{}
	l.inherited = map[string]bool{}
	l.copies = map[string]uint32{}
	l.auditsChanged = make(chan struct{}, 1)
	l.bridges = bridgeconn.New(bridgeconn.Config{RunDir: c.RunDir, ID: connlog.ControllerID, Open: l.open, Interval: interval, Report: c.ReportBridges})
	return l
}

// Update replaces the sources.
func (l *Log) Update(s connlog.Sources) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.markReplacedMeters(s)
	l.sources = s
	maps.DeleteFunc(l.filters, func(bridge string, _ *filter) bool { return !slices.Contains(s.Bridges, bridge) })
	pause.Wake(l.auditsChanged)
	l.early = slices.DeleteFunc(l.early, l.record)
	l.bridges.Want(s.Bridges)
	l.Recent.Keep(s.Has)
}

// markReplacedMeters marks the ports whose meter may have dropped packets since its last reading, and now loses its counters.
func (l *Log) markReplacedMeters(next connlog.Sources) {
	for mac, p := range l.sources.Ports {
		if p.Rate != 0 && next.Ports[mac].Rate != p.Rate && l.copies[mac]+l.earlierCopies[mac] >= p.Rate {
			l.output.mark(loss{overRate, subjectOf(mac, p)})
		}
	}
}

// inherit notes that nobody has read some bridges for a while.
func (l *Log) inherit(bridges []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, bridge := range bridges {
		if l.filters[bridge] == nil {
			l.inherited[bridge] = true
		}
	}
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
	defer unwind.Wait(wg.Wait)
	wg.Go(func() { l.bridges.Run(ctx) })
	wg.Go(func() { l.stampAudits(ctx) })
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

func (l *Log) open(bridge string, conn *openflow.Local) bridgeconn.Handler {
	// These belong to the goroutine that reads.
	var m meters
	busy := newBusyFlows()
	if interrupted := l.connected(bridge, conn); interrupted {
		l.output.mark(loss{Reason: restarted})
	}
	conn.OnMeterDrops = func(part []wire.MeterDrops, last bool) {
		m.add(part)
		if last {
			l.countDrops(m.finish())
			busy = newBusyFlows()
		}
	}
	return bridgeconn.Handler{Tick: conn.RequestMeterDrops, Packet: func(p openflow.PacketIn) error {
		m.received++
		l.receive(p)
		if rule, ok := busy.mute(p, l.Sources()); ok {
			return addTemporary(conn, rule, mergeTime)
		}
		return nil
	}}
}

// connected records a new connection, and reports whether the bridge was logged before it.
func (l *Log) connected(bridge string, conn *openflow.Local) (interrupted bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	interrupted = l.inherited[bridge] || l.filters[bridge] != nil
	delete(l.inherited, bridge)
	l.filters[bridge] = &filter{conn: conn}
	pause.Wake(l.auditsChanged)
	return interrupted
}

func (l *Log) countDrops(byMeter map[uint32]uint64, overflowed uint64) {
	for mac, p := range l.Sources().Ports {
		l.output.lose(loss{overRate, subjectOf(mac, p)}, byMeter[p.Meter])
		delete(byMeter, p.Meter)
		if p.Audit != nil {
			l.output.lose(loss{overAuditRate, subjectOf(mac, p)}, byMeter[p.Audit.Meter])
			delete(byMeter, p.Audit.Meter)
		}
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
	e.mayBeResponse = (p.CTState&flow.CTNew != 0 || isReport(p)) && mayBeResponse(e.tuple, transport)
	e.ingress = p.Registers[handlers.RegDirection]&handlers.DirectionIngress != 0
	e.list = p.Registers[handlers.RegLog]
	copy(e.sender[:], after(p.Data, len(e.sender)))
	e.repeated = isRepeatedReport(p)
	// Rules are about the direction in which a connection was opened. An ICMP error does not have its addresses.
	isError := p.CTState&flow.CTRel != 0 && e.isICMP()
	if p.CTState&flow.CTRpl != 0 && !isError {
		e.resetByServer = e.ingress && e.protocol == layers.IPProtocolTCP && isReset(transport)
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

// portsOf yields the logged ports that a packet is from or for, by MAC. Unbound ports get a flood together.
func portsOf(s connlog.Sources, of handlers.Subject, zone uint32) iter.Seq2[string, connlog.Port] {
	return func(yield func(string, connlog.Port) bool) {
		if of != handlers.UnboundPorts {
			mac := of.MAC().String()
			if p, ok := s.Ports[mac]; ok && uint32(p.Zone) == zone {
				yield(mac, p)
			}
			return
		}
		for mac, p := range s.Ports {
			if uint32(p.Zone) == zone && p.Audit != nil && p.Audit.Unbound && !yield(mac, p) {
				return
			}
		}
	}
}

// record logs an event, if the sources explain it. The caller holds the lock.
func (l *Log) record(e event) (explained bool) {
	decision, hasList := l.sources.Lists[e.list]
	if e.list == 0 {
		decision = connlog.Decision{Verdict: connlog.Deny}
	} else if !hasList {
		return false
	}
	e.verdict = decision.Verdict
	for mac, port := range portsOf(l.sources, e.port, e.zone) {
		explained = true
		if ownFlood := e.port == handlers.UnboundPorts && mac == e.sender.String(); !ownFlood {
			l.recordFor(mac, port, e, decision)
		}
	}
	return explained
}

func (l *Log) recordFor(mac string, port connlog.Port, e event, decision connlog.Decision) {
	l.copies[mac]++
	// All VMs of a router get the probes for each other's connections. Anybody can imitate one, so those that pass are logged.
	if e.recoveryProbe && e.ingress && decision.Verdict == connlog.Deny {
		return
	}
	// A gateway recovers a balanced connection by asking all members. Those that do not have it send a reset from their
	// own address, which the client has never tried to reach.
	if e.resetByServer && decision.Verdict == connlog.Deny {
		return
	}
	id := connlog.PortID{MAC: mac, Created: port.Created}
	if l.logged[id] == nil {
		l.logged[id] = map[connection]time.Time{}
	}
	switch logged := l.logged[id]; {
	case e.time.Sub(logged[e.connection]) < mergeTime:
	case len(logged) >= max(maxMerged, mergedSeconds*int(port.Rate)):
		l.output.lose(loss{overRate, subjectOf(mac, port)}, 1)
	default:
		line := l.lineOf(e, mac, port, decision)
		if !e.repeated {
			logged[e.connection] = e.time
			l.output.add(line)
		}
		if decision.Verdict != connlog.Allow {
			l.Recent.Add(id, line.summary())
		}
	}
}

func (l *Log) lineOf(e event, mac string, port connlog.Port, d connlog.Decision) *line {
	out := newLine(e.time, subjectOf(mac, port), e.tuple)
	out.Decision = d
	if e.ingress {
		out.Direction = connlog.Ingress
	}
	if e.port != handlers.ClusterSubjectOf(e.port.MAC()) { // that peer is no VM, whatever its address
		out.PeerName = l.nameOf(port.NetworkID, out.peer())
		if port.FloatingIPs != nil {
			out.addFloatingIP(*port.FloatingIPs)
		}
	}
	return out
}

func (l *Log) expire() {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	l.earlierCopies = l.copies
	l.copies = map[string]uint32{}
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
