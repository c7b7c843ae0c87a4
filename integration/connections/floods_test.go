package connections

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"testing"
	"time"

	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/cluster"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/netns"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/integration/server"
	"kvnet/model"
)

const (
	// floodRate is how many packets a flood has each second, and floodPackets how many in all.
	floodRate, floodPackets = 2000, 20_000
	// floodMemory is what a flood may cost kvnet, in bytes.
	floodMemory = 64 << 20
	// floodShare is how much of a processor a flood may take from the gateway's switch, in percent.
	// Pings say less: on a busy machine they are lost because the switches wait for a processor.
	floodShare = 75
)

// tenant is a VM behind a router of its own, which has the same gateway.
var tenant = vm{cluster.VM{Name: "tenant", MAC: "fa:16:3e:00:00:31", IP: "192.168.30.31"}, "w2", "tenant"}

var floods = []event{
	{name: "flood of SYNs to a floating IP", quiet: true, do: func(w *world) error {
		return w.flood(netip.MustParseAddrPort(cluster.BalancerIP+":80"), layers.TCP{SYN: true})
	}},
	{name: "storm of ACKs to a SNAT address", quiet: true, do: func(w *world) error {
		return w.flood(netip.MustParseAddrPort(cluster.RouterIP+":40000"), layers.TCP{ACK: true})
	}},
}

// Packets of unknown connections that come from outside in great numbers leave all connections
// alone, those of other tenants too, and the server. What they cost is bounded.
func TestFloods(t *testing.T) {
	r := newRun(t, dedicatedGateways, "FLAT", server.Binary)
	r.addTenant()
	r.hold(r.ways...)
	for _, f := range floods {
		r.under(f, *number/4)
	}
}

// addTenant makes another router with a VM, and adds the way from there to the outside.
func (w *world) addTenant() {
	w.t.Helper()
	n := testbed.Network{ID: tenant.network, CIDR: "192.168.30.0/24"}
	w.Create(w.ctx, "network", n.Body())
	w.start(tenant, n)
	before := w.rules()
	router := cluster.RouterBody()
	router["name"], router["mac"], router["internal"] = "r2", "fa:00:00:00:00:0b", []string{tenant.network}
	router["external"] = map[string]any{"ip": "172.16.0.102", "network": "ext"}
	w.Create(w.ctx, "router", router)
	w.settled(before, time.Second)
	way := w.ways[0]
	way.name, way.clients = "another tenant", []*netns.NS{w.Host(tenant.Name).NS}
	w.ways = append(w.ways, way)
}

// flood sends packets to a service, each from another address outside. Meanwhile the other tenant
// pings, and a client writes by REST.
func (w *world) flood(to netip.AddrPort, tcp layers.TCP) error {
	outside := w.Host(lab.External).NS
	peer, err := model.ParseMAC(lab.PeerMAC)
	if err != nil {
		return err
	}
	gateway, err := probe.RequestARP(w.ctx, outside, "eth0", peer, netip.MustParseAddr(lab.PeerIP), to.Addr())
	if err != nil {
		return err
	}
	sender, err := probe.StartCapture(outside, "eth0")
	if err != nil {
		return err
	}
	defer func() { _, _ = sender.Stop() }()
	before, err := w.cost()
	if err != nil {
		return err
	}
	ping, err := probe.StartPing(w.Host(tenant.Name).NS, netip.MustParseAddr(lab.InternetIP), 20*time.Millisecond)
	if err != nil {
		return err
	}
	sent := make(chan error, 1)
	go func() {
		tick := time.NewTicker(10 * time.Millisecond)
		defer tick.Stop()
		for i := range floodPackets {
			if i%(floodRate/100) == 0 {
				<-tick.C
			}
			ip := &layers.IPv4{Version: 4, TTL: 64, Protocol: layers.IPProtocolTCP, SrcIP: []byte{198, 18, byte(i >> 8), byte(i)}, DstIP: to.Addr().AsSlice()}
			segment := tcp
			segment.SrcPort, segment.DstPort, segment.Seq, segment.Window = layers.TCPPort(1024+rand.IntN(60_000)), layers.TCPPort(to.Port()), rand.Uint32(), 1000
			_ = segment.SetNetworkLayerForChecksum(ip)
			frame, err := probe.Serialize(&layers.Ethernet{SrcMAC: peer[:], DstMAC: gateway.SenderMAC[:], EthernetType: layers.EthernetTypeIPv4}, ip, &segment)
			if err == nil {
				err = sender.Send(frame)
			}
			if err != nil {
				sent <- err
				return
			}
		}
		sent <- nil
	}()
	var slowest time.Duration
	for writing := true; writing && err == nil; {
		select {
		case err = <-sent:
			writing = false
		case <-time.After(100 * time.Millisecond):
			began := time.Now()
			err = w.Write(w.ctx, http.MethodPut, server.ObjectPath("loadbalancer", cluster.Balancer), cluster.BalancerBody(vms[0].IP, vms[1].IP, vms[2].IP))
			slowest = max(slowest, time.Since(began))
		}
	}
	pings := ping.Stop()
	now, costErr := w.cost()
	if err := errors.Join(err, costErr); err != nil {
		return err
	}
	w.t.Logf("%d packets in %d s cost %d entries of conntrack, %s of the switch's time and %d MiB of kvnet's memory; slowest write by REST %s; the other tenant's pings: %d of %d lost, longest gap %s",
		floodPackets, floodPackets/floodRate, now.entries-before.entries, (now.switched - before.switched).Round(time.Millisecond), (now.memory-before.memory)>>20, slowest.Round(time.Millisecond), len(pings.Lost), pings.Sent, pings.LongestGap.Round(time.Millisecond))
	switch {
	case now.entries-before.entries > 2*floodPackets:
		return errors.New("a packet costs more than two entries")
	case now.memory-before.memory > floodMemory:
		return errors.New("kvnet needs too much memory")
	case now.switched-before.switched > floodPackets/floodRate*time.Second*floodShare/100:
		return errors.New("the switch has too little time left for others")
	case pings.Answered == 0:
		return errors.New("nobody else is served")
	}
	return nil
}

// cost is what packets have cost the gateway and kvnet.
type cost struct {
	entries  int           // of conntrack
	switched time.Duration // the processor time of ovs-vswitchd
	memory   int           // of kvnet, in bytes
}

func (w *world) cost() (c cost, err error) {
	serves, _ := w.gateway()
	gateway, count := w.Node(serves), "ovs-appctl -t $OVS_RUNDIR/vswitchd.ctl dpctl/ct-get-nconns"
	if ovs.InKernel() {
		count = "cat /proc/sys/net/netfilter/nf_conntrack_count"
	}
	out, err := gateway.Shell(w.ctx, count)
	if err == nil {
		_, err = fmt.Sscan(out, &c.entries)
	}
	if err != nil {
		return c, fmt.Errorf("count connections: %w", err)
	}
	if c.switched, err = gateway.SwitchTime(); err != nil {
		return c, err
	}
	bytes, ok, err := w.Metric(w.ctx, "process_resident_memory_bytes")
	if err == nil && !ok {
		err = errors.New("kvnet doesn't say how much memory it has")
	}
	c.memory = int(bytes)
	return c, err
}
