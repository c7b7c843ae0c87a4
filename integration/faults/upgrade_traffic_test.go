package faults

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/harness"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
)

// Each path has a TCP connection to each of these ports.
const (
	portBusy        = 80 // in use all the time
	portClientFirst = 81 // idle until the client sends, afterwards
	portServerFirst = 82 // idle until the server sends, afterwards
)

const (
	pingInterval = 10 * time.Millisecond
	echoInterval = 100 * time.Millisecond
	// tcpTimeout allows for retransmissions: the pings report lost packets.
	tcpTimeout = 10 * time.Second
)

// path is a client and an address that it uses.
type path struct {
	from *lab.Host
	to   netip.Addr
	name string // of the destination
}

func (p path) String() string { return p.from.Name + " to " + p.name }

// pathTraffic is the traffic on one path.
type pathTraffic struct {
	path
	ping                           *probe.Stream
	busy, clientFirst, serverFirst *probe.Connection
}

// underTraffic runs do while all paths carry pings and TCP connections. It returns the lost pings, and
// the duplicates and broken connections.
func (l *tenantLab) underTraffic(do func()) (lost, broken error) {
	hosts := []*lab.Host{l.Lab.Host(lab.External)}
	for _, vm := range l.vms {
		hosts = append(hosts, vm.Host)
	}
	services := map[uint16][]*probe.Service{}
	for _, h := range hosts {
		for port := uint16(portBusy); port <= portServerFirst; port++ {
			s, err := probe.ServeTCP(h.NS, netip.AddrPortFrom(netip.IPv4Unspecified(), port))
			l.must(err)
			defer s.Close()
			services[port] = append(services[port], s)
		}
	}
	l.waitInstalled()
	var all []*pathTraffic
	for _, p := range l.paths {
		all = append(all, l.connect(p))
	}
	captures := map[string]*probe.Capture{}
	for _, p := range all {
		var err error
		if captures[p.from.Name] == nil {
			captures[p.from.Name], err = probe.StartCapture(p.from.NS, "eth0")
			l.must(err)
		}
	}
	ctx, stop := context.WithCancel(l.ctx)
	defer stop()
	var echoes sync.WaitGroup
	tcpErrs := make([]error, len(all))
	for i, p := range all {
		var err error
		p.ping, err = probe.StartPing(p.from.NS, p.to, ovs.Patience(pingInterval))
		l.must(err)
		echoes.Go(func() { tcpErrs[i] = p.echo(ctx) })
	}
	l.waitPings(all)
	do()
	l.waitPings(all)
	stop()
	echoes.Wait()

	results := make([]probe.Result, len(all))
	for i, p := range all {
		echoes.Go(func() { results[i] = p.ping.Stop() })
	}
	echoes.Wait()
	for _, s := range services[portServerFirst] {
		s.Say(greeting)
	}
	sent := 0
	for i, p := range all {
		sent += results[i].Sent
		if len(results[i].Lost) > l.tolerated || results[i].Err != nil {
			lost = errors.Join(lost, fmt.Errorf("pings from %s: %s", p, results[i]))
		}
		if err := errors.Join(tcpErrs[i], p.finish()); err != nil {
			broken = errors.Join(broken, fmt.Errorf("TCP from %s: %w", p, err))
		}
	}
	for name, c := range captures {
		frames, err := c.Stop()
		l.must(err)
		if n := duplicateReplies(frames); n > 0 {
			broken = errors.Join(broken, fmt.Errorf("%s got %d duplicate echo replies", name, n))
		}
	}
	l.t.Logf("%d paths carried %d pings and %d TCP connections", len(all), sent, 3*len(all))
	return lost, broken
}

// connect waits until a path works, and opens its connections.
func (l *tenantLab) connect(p path) *pathTraffic {
	ctx, cancel := context.WithTimeout(l.ctx, ovs.Patience(harness.Timeout))
	defer cancel()
	l.must(probe.Ping(ctx, p.from.NS, p.to))
	open := func(port uint16) *probe.Connection {
		c, err := probe.OpenTCP(ctx, p.from.NS, netip.AddrPortFrom(p.to, port))
		l.must(err)
		return c
	}
	return &pathTraffic{path: p, busy: open(portBusy), clientFirst: open(portClientFirst), serverFirst: open(portServerFirst)}
}

// waitPings waits until each path has sent another hundred pings.
func (l *tenantLab) waitPings(all []*pathTraffic) {
	last := all[len(all)-1].ping // it started last
	want := last.Position() + 100
	l.Eventually("pings are sent", func() error {
		if n := last.Position(); n < want {
			return fmt.Errorf("%d of %d", n, want)
		}
		return nil
	})
}

// echo uses the busy connection until ctx ends.
func (p *pathTraffic) echo(ctx context.Context) error {
	for pass(ctx, echoInterval) == nil {
		if err := p.busy.Echo(greeting, ovs.Patience(tcpTimeout)); err != nil {
			return err
		}
	}
	return nil
}

const greeting = "still there?"

// finish checks the idle connections, and closes all.
func (p *pathTraffic) finish() error {
	limit := ovs.Patience(tcpTimeout)
	return errors.Join(p.serverFirst.Hear(greeting, limit), p.clientFirst.Echo(greeting, limit),
		p.busy.Reset(), p.clientFirst.Reset(), p.serverFirst.Reset())
}

// duplicateReplies counts the echo replies that repeat an earlier one. A duplicated request causes one too.
func duplicateReplies(frames []probe.Frame) (n int) {
	seen := map[[2]uint16]bool{}
	for _, f := range frames {
		icmp, ok := f.Packet().Layer(layers.LayerTypeICMPv4).(*layers.ICMPv4)
		if !ok || icmp.TypeCode.Type() != layers.ICMPv4TypeEchoReply {
			continue
		}
		key := [2]uint16{icmp.Id, icmp.Seq}
		if seen[key] {
			n++
		}
		seen[key] = true
	}
	return n
}
