package isolation

import (
	"net/netip"
	"strings"

	"kvnet/handlers"
	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
	"kvnet/southbound/trace"
)

// frame is a packet, and the port by which it enters the cluster.
type frame struct {
	trace.Packet
	entry socket
}

func (f frame) with(change func(*frame)) frame { change(&f); return f }

func (f frame) fromMAC(mac model.MAC) frame   { f.EthSrc = mac; return f }
func (f frame) toMAC(mac model.MAC) frame     { f.EthDst = mac; return f }
func (f frame) namingMAC(mac model.MAC) frame { f.LinkAddress = mac; return f }
func (f frame) from(a netip.Addr) frame       { f.Src = a; return f }
func (f frame) to(a netip.Addr) frame         { f.Dst = a; return f }
func (f frame) about(a netip.Addr) frame      { f.NDTarget = a; return f }
func (f frame) ports(src, dst uint16) frame   { f.SrcPort, f.DstPort = src, dst; return f }
func (f frame) tagged(vlan uint16) frame      { f.VLAN = vlan; return f }
func (f frame) ofType(etherType uint16) frame { f.EtherType = etherType; return f }
func (f frame) withTTL(ttl uint8) frame       { f.TTL = ttl; return f }
func (f frame) firstFragment() frame          { f.Fragment = flow.FragmentFirst; return f }
func (f frame) asUDP() frame                  { f.Protocol, f.TCPFlags = flow.ProtoUDP, 0; return f }
func (f frame) withFlags(tcp uint16) frame    { f.TCPFlags = tcp; return f }
func (f frame) enteringBy(entry socket) frame { f.entry = entry; return f }

var broadcastMAC = model.MAC{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}

// broadcast sends f to all hosts of the link.
func (f frame) broadcast() frame {
	if f.Dst.Is6() {
		return f.to(packet.AllNodes).toMAC(packet.MulticastMAC(packet.AllNodes))
	}
	return f.to(ip("255.255.255.255")).toMAC(broadcastMAC)
}

func tenantOf(vm string) string {
	tenant, _, _ := strings.Cut(vm, "/")
	return tenant
}

// ip returns an IPv4 address, or the IPv6 address that stands for it.
func (x *exchange) ip(text string) netip.Addr {
	if x.family == model.IPv6 {
		return in6(ip(text))
	}
	return ip(text)
}

// mac returns the MAC of a VM, or of a tenant's router.
func (x *exchange) mac(name string) model.MAC {
	if r := x.DB.Snapshot().Router(name); r != nil {
		return r.MAC
	}
	return x.port(name).MAC
}

// tcp returns the SYN that a VM sends to port 8080 of an address. From external, it comes from 192.0.2.9.
func (x *exchange) tcp(from, to string) frame {
	db := x.DB.Snapshot()
	syn := trace.Packet{Protocol: flow.ProtoTCP, TCPFlags: flow.TCPSyn, SrcPort: 40000, DstPort: 8080, TTL: 64, Dst: x.ip(to)}
	f := frame{syn, x.interfaces[from]}
	if from == external {
		return f.from(x.ip("192.0.2.9")).fromMAC(handlertest.PeerMAC).toMAC(handlers.ExternalMAC(db.View, db.Node(x.gateway)))
	}
	p := x.port(from)
	f = f.from(x.ip(p.IP.String())).fromMAC(p.MAC).toMAC(x.mac(tenantOf(from)))
	if neighbour := db.PortByAddress(p.NetworkID, ip(to)); neighbour != nil {
		return f.toMAC(neighbour.MAC)
	}
	return f
}

// icmp is like tcp, for an ICMP message with the hop limit of neighbour discovery.
func (x *exchange) icmp(from, to string, icmpType uint8) frame {
	f := x.tcp(from, to).ports(0, 0).withFlags(0).withTTL(packet.NDHopLimit)
	f.Protocol, f.ICMPType = trace.Ping(x.family).Protocol, icmpType
	return f
}

// solicit returns the ARP request or neighbour solicitation that a VM sends to a neighbour.
func (x *exchange) solicit(from, to string) frame {
	f := x.icmp(from, to, flow.NeighbourSolicitation).namingMAC(x.mac(from))
	if x.family == model.IPv6 {
		return f.about(f.Dst)
	}
	f.EtherType, f.Code, f.Protocol, f.ICMPType = flow.EthTypeARP, uint8(flow.ARPRequest), 0, 0
	return f
}

// advertise returns the ARP reply or neighbour advertisement by which a VM tells a neighbour that it has an address.
func (x *exchange) advertise(from, to string, claimed netip.Addr) frame {
	f := x.solicit(from, to)
	if x.family == model.IPv6 {
		f.ICMPType = flow.NeighbourAdvertisement
		return f.about(claimed)
	}
	f.Code = uint8(flow.ARPReply)
	return f.from(claimed)
}

// tunnelled returns f as it arrives at a node in a VXLAN tunnel.
func (x *exchange) tunnelled(f frame, source, node string, id uint64) frame {
	f.TunSrc, f.TunID = ip(source), id
	if x.tunnels == model.IPv6 {
		f.TunSrc = tunnelAddress6(f.TunSrc)
	}
	return f.enteringBy(x.tunnelPort(node, "vxlan"))
}

// response returns what a receiver sends back for a packet that it got.
func (x *exchange) response(receiver string, got trace.Packet) frame {
	return frame{got.Answer(), x.interfaces[receiver]}.fromMAC(got.EthDst).toMAC(got.EthSrc).withTTL(64)
}
