package packets

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"time"

	"kvnet/integration/netns"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/northbound/api"
)

// The tests send their packets with these methods. Whenever a real packet is answered, its trace has
// to say so too, with the address that the receiver has seen.

func (w *world) askTCP(ctx context.Context, ns *netns.NS, localPort uint16, to netip.AddrPort) (netip.AddrPort, error) {
	w.t.Helper()
	return w.traced(ctx, ns, "tcp", to, func(ctx context.Context) (netip.AddrPort, error) { return probe.AskTCP(ctx, ns, localPort, to) })
}

func (w *world) askUDP(ctx context.Context, ns *netns.NS, localPort uint16, to netip.AddrPort) error {
	w.t.Helper()
	_, err := w.traced(ctx, ns, "udp", to, func(ctx context.Context) (netip.AddrPort, error) {
		return netip.AddrPort{}, probe.AskUDP(ctx, ns, localPort, to)
	})
	return err
}

func (w *world) ping(ctx context.Context, ns *netns.NS, to netip.Addr) error {
	w.t.Helper()
	_, err := w.traced(ctx, ns, "", netip.AddrPortFrom(to, 9), func(ctx context.Context) (netip.AddrPort, error) {
		return netip.AddrPort{}, probe.Ping(ctx, ns, to)
	})
	return err
}

// traced sends a packet and compares what it sees with the trace. The switches follow the wanted rules a
// moment later, so it sends the packet again while the two differ.
func (w *world) traced(ctx context.Context, ns *netns.NS, protocol string, to netip.AddrPort, send func(context.Context) (netip.AddrPort, error)) (netip.AddrPort, error) {
	w.t.Helper()
	seen, err := send(ctx)
	for end := time.Now().Add(ovs.Patience(soon)); err == nil && w.Running(); seen, err = send(w.within(soon)) {
		t, failure := w.trace(ns, protocol, to)
		source, _ := netip.ParseAddrPort(t.Request.Source)
		if failure == nil && t.Works && (!seen.IsValid() || source.Addr() == seen.Addr()) {
			break
		}
		if time.Now().After(end) {
			w.t.Errorf("%s %s answers and sees %s, but the trace says %q and %q, %v", protocol, to, seen, t.Request.End, cmp.Or(t.Answer, &api.Way{}).End, failure)
			break
		}
		time.Sleep(50 * time.Millisecond) // a loop that never waits would stop a virtual clock
	}
	return seen, err
}

// trace traces a packet of a host. An empty protocol is ICMP.
func (w *world) trace(ns *netns.NS, protocol string, to netip.AddrPort) (api.Trace, error) {
	var mac, address string
	if err := ns.Do(func() error {
		eth0, err := net.InterfaceByName("eth0")
		if err != nil {
			return err
		}
		conn, err := net.DialUDP("udp4", nil, net.UDPAddrFromAddrPort(to)) // it sends nothing
		if err != nil {
			return err
		}
		mac, address = eth0.HardwareAddr.String(), conn.LocalAddr().(*net.UDPAddr).IP.String()
		return conn.Close()
	}); err != nil {
		return api.Trace{}, err
	}
	if w.Read(w.ctx, server.ObjectPath("port", mac), &api.Port{}) == nil { // VMs of two networks may have one address
		return w.traceFrom(mac, protocol, to)
	}
	return w.traceFrom(address, protocol, to)
}

func (w *world) traceFrom(from, protocol string, to netip.AddrPort) (t api.Trace, err error) {
	path := fmt.Sprintf("/kvnet/v1/trace?from=%s&to=%s", from, to.Addr())
	if protocol != "" {
		path += fmt.Sprintf("&%s=%d", protocol, to.Port())
	}
	err = w.Read(w.ctx, path, &t)
	return t, err
}
