package isolation

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"

	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/ovs"
	"kvnet/integration/probe"
	"kvnet/model"
)

// foreignNode is a worker whose dataIp has the other family, so it has no tunnels. Its host has an address of the
// tunnels' family all the same, which follows that of the last worker.
const foreignNode = "w4"

// foreignHost is the end of the addresses of its ports. No frame is sent to them.
const foreignHost = virtualHost - 2

// addForeignPorts puts a port of some tunnel networks on foreignNode. The kernel would refuse each flood that includes it.
func (w *world) addForeignPorts() {
	for i, n := range where(w.topology.networks, func(n *network) bool { return n.isTunnel() && !n.plain && w.topology.works(n) }) {
		address := mac{2, 0xf0, 0, 0, 0, byte(i)}.String()
		w.create("port", testbed.PortBody(fmt.Sprint("foreign", i), n.id, address, n.address(foreignHost).String(), foreignNode))
	}
}

// checkTunnelSources wraps a frame of a VM by hand. It must arrive from the host of that VM, and from no host beside it.
func (w *world) checkTunnelSources() {
	i := slices.IndexFunc(w.markers, func(m marker) bool { return m.vm != nil && m.vm.network.cidr.Contains(m.dstIP) })
	m := w.markers[i]
	receiver := where(w.topology.ports, func(p *port) bool { return p.name == m.places[0] })[0]
	to := lab.DataIP(w.Tunnels, w.HostNumber(receiver.worker))
	for host, want := range map[string][]string{m.vm.worker: m.places, foreignNode: nil} {
		ns := w.Node(host).NS
		w.must(probe.Ping(w.ctx, ns, to)) // so that the packet waits for no neighbour
		id := w.wire.newID()
		packet, err := probe.Serialize(&layers.VXLAN{ValidIDFlag: true, VNI: uint32(m.vm.network.segment)}, gopacket.Payload(m.encode(id)))
		w.must(err)
		conn, err := ns.Dial(w.ctx, "udp", netip.AddrPortFrom(to, model.VXLANPort).String())
		w.must(err)
		_, err = conn.Write(packet)
		w.must(err)
		w.must(conn.Close())
		ovs.WaitForUpcalls()
		w.drain()
		if got := w.wire.places(id); !slices.Equal(got, want) {
			w.t.Errorf("a tunnel packet from the host of %s reaches %v, want %v", host, got, want)
		}
	}
}
