package egressprobe

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"time"

	"github.com/gopacket/gopacket"
	"github.com/gopacket/gopacket/layers"
	"github.com/mdlayher/socket"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"kvnet/agent/host/filter"
	"kvnet/agent/host/uplink"
	"kvnet/model"
	"kvnet/model/uplinks"
)

// ErrDetached says that the bridge is not connected to Open vSwitch yet, so no probe can enter it.
var ErrDetached = errors.New("the bridge is not attached")

func networkOrder(t layers.EthernetType) uint16 {
	return binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, uint16(t)))
}

// open returns a packet socket that receives one type of frames on an interface, or none for 0.
func open(index int, receive layers.EthernetType) (*socket.Conn, error) {
	conn, err := socket.Socket(unix.AF_PACKET, unix.SOCK_RAW, 0, "packet", nil)
	if err != nil {
		return nil, fmt.Errorf("open a packet socket, which needs the capability NET_RAW: %w", err)
	}
	if err := conn.Bind(&unix.SockaddrLinklayer{Ifindex: index, Protocol: networkOrder(receive)}); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

func send(ctx context.Context, conn *socket.Conn, frame ...gopacket.SerializableLayer) error {
	buffer := gopacket.NewSerializeBuffer()
	if err := gopacket.SerializeLayers(buffer, gopacket.SerializeOptions{FixLengths: true, ComputeChecksums: true}, frame...); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 10*Timeout)
	defer cancel()
	_, err := conn.WriteContext(ctx, buffer.Bytes())
	return err
}

// inject sends a packet to the host through the veth pair that routers use.
func inject(ctx context.Context, ip *layers.IPv4, payload gopacket.SerializableLayer) error {
	veth, _ := netlink.LinkByName(uplinks.Veth(model.NodeEgress).Inner) // nil if there is none
	if veth == nil || veth.Attrs().OperState != netlink.OperUp {
		return ErrDetached
	}
	conn, err := open(veth.Attrs().Index, 0)
	if err != nil {
		return err
	}
	defer conn.Close()
	// This hides the packet from the userspace datapath, which would take it for one that it has received.
	if err := conn.SetsockoptInt(unix.SOL_PACKET, unix.PACKET_QDISC_BYPASS, 1); err != nil {
		return err
	}
	return send(ctx, conn, &layers.Ethernet{SrcMAC: filter.ProbeMAC, DstMAC: uplink.EgressMAC, EthernetType: layers.EthernetTypeIPv4}, ip, payload)
}

// sendSYN uses the port of HTTPS. A ping would not do, because ufw forwards pings and nothing else.
func sendSYN(ctx context.Context, from, to netip.Addr) error {
	ip := &layers.IPv4{Version: 4, TTL: filter.ProbeTTL, Protocol: layers.IPProtocolTCP, SrcIP: from.AsSlice(), DstIP: to.AsSlice()}
	tcp := &layers.TCP{SrcPort: filter.ProbeID, DstPort: 443, SYN: true, Window: 1024}
	if err := tcp.SetNetworkLayerForChecksum(ip); err != nil {
		return err
	}
	return inject(ctx, ip, tcp)
}

func sendPing(ctx context.Context, from, to netip.Addr, sequence uint16) error {
	return inject(ctx,
		&layers.IPv4{Version: 4, TTL: 64, Protocol: layers.IPProtocolICMPv4, SrcIP: from.AsSlice(), DstIP: to.AsSlice()},
		&layers.ICMPv4{TypeCode: layers.CreateICMPv4TypeCode(layers.ICMPv4TypeEchoRequest, 0), Id: filter.ProbeID, Seq: sequence})
}

// respondsToARP asks a neighbour directly, and then by broadcast, because its address may have moved. The kernel would take
// most of a minute to notice a dead one.
func respondsToARP(ctx context.Context, nic *netlink.LinkAttrs, neighbour net.IP) (bool, error) {
	known, err := netlink.NeighList(nic.Index, netlink.FAMILY_V4)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return false, fmt.Errorf("list the neighbours on %s: %w", nic.Name, err)
	}
	mac := layers.EthernetBroadcast
	for _, n := range known {
		switch {
		case !n.IP.Equal(neighbour):
		case n.State&(netlink.NUD_PERMANENT|netlink.NUD_NOARP) != 0: // the host needs no response
			return true, nil
		case len(n.HardwareAddr) == len(mac):
			mac = n.HardwareAddr
		}
	}
	if bytes.Equal(mac, layers.EthernetBroadcast) {
		// The kernel ignores the response to this request. If it resolves the address too, later ones need no broadcast.
		_ = netlink.NeighSet(&netlink.Neigh{LinkIndex: nic.Index, IP: neighbour, Flags: netlink.NTF_USE})
	}
	sender := net.IPv4zero
	if routes, _ := netlink.RouteGetWithOptions(neighbour, &netlink.RouteGetOptions{Oif: nic.Name}); len(routes) > 0 && routes[0].Src != nil {
		sender = routes[0].Src
	}
	conn, err := open(nic.Index, layers.EthernetTypeARP)
	if err != nil {
		return false, err
	}
	defer conn.Close()
	for _, to := range []net.HardwareAddr{mac, layers.EthernetBroadcast} {
		err := send(ctx, conn, &layers.Ethernet{SrcMAC: nic.HardwareAddr, DstMAC: to, EthernetType: layers.EthernetTypeARP}, &layers.ARP{
			AddrType: layers.LinkTypeEthernet, Protocol: layers.EthernetTypeIPv4, Operation: layers.ARPRequest,
			SourceHwAddress: nic.HardwareAddr, SourceProtAddress: sender.To4(), DstHwAddress: make([]byte, len(mac)), DstProtAddress: neighbour,
		})
		if err == nil {
			err = awaitARP(conn, neighbour)
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return err == nil, err
		}
	}
	return false, nil
}

func awaitARP(conn *socket.Conn, from net.IP) error {
	if err := conn.SetReadDeadline(time.Now().Add(Timeout / 2)); err != nil {
		return err
	}
	frame := make([]byte, 128)
	for {
		n, err := conn.Read(frame)
		if err != nil {
			return err
		}
		arp, _ := gopacket.NewPacket(frame[:n], layers.LayerTypeEthernet, gopacket.NoCopy).Layer(layers.LayerTypeARP).(*layers.ARP)
		if arp != nil && arp.Operation == layers.ARPReply && from.Equal(arp.SourceProtAddress) {
			return nil
		}
	}
}
