package explain

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/internal/defaults"
	"kvnet/southbound/flow"
	"kvnet/southbound/trace"
)

// machine sends and gets packets. It is a VM, a machine without a port in a provider network, or,
// if both fields are nil, a machine outside.
type machine struct {
	port    *model.Port
	network *model.Network
}

func (m machine) String() string {
	switch {
	case m.port != nil:
		return vmName(m.port)
	case m.network != nil:
		return "a machine in network " + m.network.ID
	}
	return outside
}

// outside is the name of a sender that has the address of the upstream router.
const outside = "outside"

// anybody is its address if there is no upstream router (RFC 5737).
var anybody = netip.MustParseAddr("198.51.100.99")

func vmName(p *model.Port) string { return "VM " + cmp.Or(p.QualifiedVMName(), p.Key()) }

func invalid(format string, args ...any) error {
	return &model.InvalidError{Message: fmt.Sprintf(format, args...)}
}

// resolve returns the sender and the packet that a query means.
func resolve(db state.Snapshot, q api.TraceQuery) (from machine, p trace.Packet, err error) {
	p = trace.Packet{Protocol: flow.ProtoUDP, SrcPort: cmp.Or(q.SourcePort, usualSourcePort), DstPort: q.Port}
	switch q.Protocol {
	case model.ProtocolTCP:
		p.Protocol, p.TCPFlags = flow.ProtoTCP, flow.TCPSyn
	case model.ProtocolICMP:
		p = trace.Packet{Protocol: flow.ProtoICMP, ICMPType: trace.EchoRequest}
	}
	if from, p.Src, err = sender(db, q.From); err != nil {
		return from, p, err
	}
	if from.port != nil && isDHCPRequest(p) && q.To == limitedBroadcast.String() {
		if handlers.ForwardsDHCP(db.View, from.port) {
			return from, p, invalid("to: kvnet floods the DHCP requests of %s to a server in its network: trace to that server's address", from)
		}
		p.Src, p.Dst = netip.IPv4Unspecified(), limitedBroadcast
		return from, p, nil
	}
	var network string
	if p.Dst, network, err = destination(db, q.To); err != nil {
		return from, p, err
	}
	if from == (machine{}) {
		if vm := forwarder(db, p.Src, p.Dst); vm != nil {
			from = machine{vm, db.Network(vm.NetworkID)}
		} else {
			p.Dst = publicAddress(db, network, p.Dst)
		}
	}
	if !p.Src.IsValid() {
		p.Src = anybody
		if r := routerOutside(db, p.Dst); r != nil && r.Peer != nil && r.Peer.IP.Is4() {
			p.Src = r.Peer.IP
		}
	}
	if p.Src == p.Dst {
		return from, p, invalid("to: %s is the sender's own address, so the packet comes to no switch", p.Dst)
	}
	return from, p, nil
}

func sender(db state.Snapshot, name string) (machine, netip.Addr, error) {
	if name == outside {
		return machine{}, netip.Addr{}, nil
	}
	ip, _ := netip.ParseAddr(name)
	ports := portsNamed(db, name)
	if ip.Is4() {
		for n := range db.Networks() {
			if p := db.HolderOfAddress(n.ID, ip); p != nil {
				ports = append(ports, handlers.WithAddress(p, ip))
			}
		}
	}
	switch {
	case len(ports) > 0:
		p, err := onePort("from", name, ports)
		if err != nil {
			return machine{}, ip, err
		}
		return machine{db.Port(p.MAC), db.Network(p.NetworkID)}, p.IP, nil
	case !ip.IsGlobalUnicast() || !ip.Is4():
		return machine{}, ip, invalid("from: %q is not a VM, the MAC of a port, a unicast IPv4 address or the word %s", model.Shown(name), outside)
	}
	for n := range db.Networks() {
		if n.Type.IsTunnel() && n.Prefix().Contains(ip) {
			return machine{}, ip, invalid("from: %s is in network %s, and no port has it", ip, n.ID)
		}
	}
	return machine{network: providerNetwork(db, ip)}, ip, nil
}

// destination returns the address that a name stands for, and the network of a VM or a balancer.
func destination(db state.Snapshot, name string) (ip netip.Addr, network string, err error) {
	ip, _ = netip.ParseAddr(name)
	if ports := portsNamed(db, name); len(ports) > 0 {
		p, err := onePort("to", name, ports)
		if err != nil {
			return ip, "", err
		}
		ip, network = p.IP, p.NetworkID
	} else if lb := db.LoadBalancer(name); lb != nil {
		ip, network = lb.VIP, lb.NetworkID
	} else if f := db.FloatingIP(name); f != nil {
		ip = f.FloatingIP
	}
	if !ip.Is4() || !ip.IsGlobalUnicast() && !ip.IsLinkLocalUnicast() {
		return ip, "", invalid("to: %q is not a VM, a load balancer, a floating IP or a unicast IPv4 address", model.Shown(name))
	}
	return ip, network, nil
}

// publicAddress returns the floating IP of an address in a network, or the address if it has none.
func publicAddress(db state.Snapshot, network string, ip netip.Addr) netip.Addr {
	for f := range db.FloatingIPsByFixed(ip.String()) {
		if r := db.Router(f.RouterName); r != nil && slices.Contains(r.Internal, network) && f.FloatingIP.Is4() {
			return f.FloatingIP
		}
	}
	return ip
}

func portsNamed(db state.Snapshot, name string) []*model.Port {
	if mac, err := net.ParseMAC(name); err == nil && len(mac) == len(model.MAC{}) {
		if p := db.Port(model.MAC(mac)); p != nil {
			return []*model.Port{p}
		}
	}
	ports := slices.Collect(db.PortsByVM(name))
	if namespace, vm, ok := strings.Cut(name, "/"); ok && namespace != "" {
		for p := range db.PortsByVM(vm) {
			if defaults.VMPath(p.Origin.Namespace, vm, p.NetworkID) == name {
				ports = append(ports, p)
			}
		}
	}
	return ports
}

func onePort(field, name string, ports []*model.Port) (*model.Port, error) {
	if len(ports) > 1 {
		var choices []string
		ways := "by its MAC"
		for _, p := range ports[:min(len(ports), 8)] {
			choice := fmt.Sprintf("%s in network %s", p.MAC, p.NetworkID)
			if path := defaults.VMPath(p.Origin.Namespace, p.VMName, p.NetworkID); path != p.VMName && path != name {
				choice, ways = choice+" (VM "+path+")", "by its MAC or as namespace/name"
			}
			choices = append(choices, choice)
		}
		return nil, invalid("%s: %q means %d ports; name one %s: %s", field, model.Shown(name), len(ports), ways, strings.Join(choices, ", "))
	}
	if !ports[0].IP.Is4() {
		return nil, invalid("%s: port %s of %s has no IPv4 address", field, ports[0].MAC, vmName(ports[0]))
	}
	return ports[0], nil
}

// providerNetwork returns a FLAT or VLAN network that has an address and is not outside, or nil.
func providerNetwork(db state.Snapshot, ip netip.Addr) *model.Network {
	for n := range db.Networks() {
		if !n.Type.IsTunnel() && n.Prefix().Contains(ip) && len(slices.Collect(db.RoutersByExternal(n.ID))) == 0 {
			return n
		}
	}
	return nil
}

// routerOutside returns the router that has an address as a floating IP, for SNAT or in a routed prefix, or nil.
func routerOutside(db state.Snapshot, ip netip.Addr) *model.Router {
	for r := range db.Routers() {
		if r.SNATIP() == ip && handlers.CheckSNATAddress(db.View, r) == nil {
			return r
		}
	}
	for f := range db.FloatingIPsByAddress(ip) {
		if r := db.Router(f.RouterName); r != nil {
			return r
		}
	}
	return routerRouting(db, ip)
}

// routerRouting returns the router that routes an address without NAT, or nil.
func routerRouting(db state.Snapshot, ip netip.Addr) *model.Router {
	for r := range db.RoutersWithRouteExternal() {
		if _, ok := handlers.RoutingTableOf(db.View, r.Name).RoutedWith(ip); ok {
			return r
		}
	}
	return nil
}

// routerOf returns the router of a network, or nil.
func routerOf(db state.Snapshot, network string) *model.Router {
	for r := range db.RoutersByInternal(network) {
		return r
	}
	return nil
}
