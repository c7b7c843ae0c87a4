package explain

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis/vmname"
	"kvnet/southbound/flow"
	"kvnet/southbound/trace"
)

// machine sends and gets packets. It is a VM, a machine without a port in a provider network, or,
// if both fields are nil, a machine outside.
type machine struct {
	port    *model.Port
	network *model.Network
	// podOf is set instead for the pod that forwards to a VM.
	podOf *model.Port
	// remote is set instead for a host behind a VTEP.
	remote *remoteHost
}

func (m machine) String() string {
	switch {
	case m.port != nil:
		return vmName(m.port)
	case m.network != nil:
		return "a host in network " + m.network.ID
	case m.podOf != nil:
		return "the pod of " + vmName(m.podOf)
	case m.remote != nil:
		return "a host behind VTEP " + m.remote.vtep.String()
	}
	return outside
}

// outside is the name of a sender that has the address of the upstream router.
const outside = "outside"

// anybody is its address in each family if there is no upstream router (RFC 5737, RFC 3849).
var anybody = [...]netip.Addr{netip.MustParseAddr("198.51.100.99"), netip.MustParseAddr("2001:db8:ffff::99")}

func vmName(p *model.Port) string { return model.Workload(cmp.Or(p.QualifiedVMName(), p.Key())) }

func invalid(format string, args ...any) error {
	return &model.InvalidError{Message: fmt.Sprintf(format, args...)}
}

// resolve returns the sender and the packet that a query means.
func resolve(db state.Snapshot, q api.TraceQuery) (from machine, p trace.Packet, err error) {
	family, err := familyOf(q)
	if err != nil {
		return from, p, err
	}
	p = trace.Packet{Protocol: flow.ProtoUDP, SrcPort: cmp.Or(q.SourcePort, usualSourcePort), DstPort: q.Port}
	switch q.Protocol {
	case model.ProtocolTCP:
		p.Protocol, p.TCPFlags = flow.ProtoTCP, flow.TCPSyn
	case model.ProtocolICMP:
		p = trace.Ping(family)
	}
	if meansCluster(db, q.From) {
		if family == model.IPv6 || q.Live {
			return from, p, invalid("from: a trace from the %s is for IPv4, and cannot be live", cluster)
		}
		return resolveCluster(db, q.To, p)
	}
	if from.remote, err = remoteSender(db, q); err != nil {
		return from, p, err
	}
	if from.remote != nil {
		p.Src = parseAddress(q.From)
	} else if from, p.Src, err = sender(db, q.From, family); err != nil {
		return from, p, err
	}
	if p.Dst = parseAddress(q.To); from.port != nil && isDHCPRequest(p) && (p.Dst == limitedBroadcast || p.Dst == allDHCPv6Servers) {
		if view := db.In(family); view.Port(from.port.MAC) != nil && handlers.ForwardsDHCP(view, from.port) {
			return from, p, invalid("to: kvnet floods the DHCP requests of %s to a server in its network: trace to that server's address", from)
		}
		if p.Src = netip.IPv4Unspecified(); family == model.IPv6 {
			p.Src = from.port.LinkLocalAddress()
		}
		return from, p, nil
	}
	var network string
	if p.Dst, network, err = destination(db, q.To, from, family); err != nil {
		return from, p, err
	}
	if err := linkLocalSource(from, &p); err != nil {
		return from, p, err
	}
	if from == (machine{}) {
		if vm := forwarder(db, p.Src, p.Dst); vm != nil {
			from = machine{port: db.Port(vm.MAC), network: db.Network(vm.NetworkID)}
		} else {
			p.Dst = publicAddress(db, network, p.Dst)
		}
	}
	if !p.Src.IsValid() {
		p.Src = anybody[family]
		if r := routerOutside(db, p.Dst); r != nil && r.Peer != nil && family.Has(r.Peer.IP) && !isLinkLocal6(r.Peer.IP) {
			p.Src = r.Peer.IP
		}
	}
	if p.Src == p.Dst {
		if from.port != nil && network != "" && network != from.port.NetworkID {
			return from, p, invalid("to: %s is in another network, and its address %s is the sender's own too, so the packet never reaches a switch",
				model.Shown(q.To), p.Dst)
		}
		return from, p, invalid("to: %s is the sender's own address, so the packet never reaches a switch", p.Dst)
	}
	return from, p, nil
}

// familyOf returns the family of a query's packet.
func familyOf(q api.TraceQuery) (model.Family, error) {
	from, to := parseAddress(q.From), parseAddress(q.To)
	switch {
	case q.Family == model.IPv4 && !from.Is6() && !to.Is6():
		return model.IPv4, nil
	case from.Is4():
		return 0, invalid("from: %s is an IPv4 address, but the trace is for IPv6", from)
	case to.Is4():
		return 0, invalid("to: %s is an IPv4 address, but the trace is for IPv6", to)
	}
	return model.IPv6, nil
}

// parseAddress returns an invalid address for a name.
func parseAddress(text string) netip.Addr {
	ip, _ := netip.ParseAddr(text)
	return ip.WithZone("").Unmap()
}

func sender(db state.Snapshot, name string, family model.Family) (machine, netip.Addr, error) {
	if name == outside {
		return machine{}, netip.Addr{}, nil
	}
	ip := parseAddress(name)
	ports := append(vmname.Ports(db, name), vmname.PortsAt(db, ip)...)
	switch {
	case len(ports) > 0:
		p, err := vmname.One("from", name, ports)
		if err == nil && !ip.IsValid() {
			ip, err = addressOf(db, "from", p, family)
		}
		if err != nil {
			return machine{}, ip, err
		}
		return machine{port: p, network: db.Network(p.NetworkID)}, ip, nil
	case isLinkLocal6(ip):
		return machine{}, ip, invalid("from: %s is not the link-local address that follows from the MAC of a port", ip)
	case !ip.IsGlobalUnicast():
		return machine{}, ip, invalid("from: %q is not a VM or pod with a port, the MAC of a port, a unicast IP address or the word %s", model.Shown(name), outside)
	}
	for n := range db.In(family).Networks() {
		if n.Type.IsTunnel() && n.Prefix().Contains(ip) {
			return machine{}, ip, invalid("from: %s is in network %s, but no port has that address", ip, n.ID)
		}
	}
	return machine{network: providerNetwork(db, ip)}, ip, nil
}

// destination returns the address that a name stands for, and the network of a VM or a balancer.
func destination(db state.Snapshot, name string, from machine, family model.Family) (ip netip.Addr, network string, err error) {
	ip = parseAddress(name)
	balancer := loadBalancerNamed(db, name)
	if ports := vmname.Ports(db, name); len(ports) > 0 {
		p, err := vmname.One("to", name, ports)
		if err == nil {
			ip, err = addressOf(db, "to", p, family)
		}
		if err != nil {
			return ip, "", err
		}
		network = p.NetworkID
	} else if balancer != nil {
		lb := db.In(family).LoadBalancer(balancer.Name)
		if lb == nil {
			return ip, "", invalid("to: load balancer %s has no IPv6 address: %s", balancer.Name, whyNoVIP6(db, balancer))
		}
		ip, network = lb.VIP, lb.NetworkID
	} else if f := floatingIPNamed(db, name); f != nil {
		if ip = f.FloatingIP; family == model.IPv6 {
			return ip, "", invalid("to: floating IP %s has no IPv6 address: IPv6 is routed without NAT, so trace to the VM or the load balancer", f.ID)
		}
	} else if r := routerNamed(db, name); r != nil && !ip.IsValid() {
		if ip = gatewayAddress(db.In(family), r, from); !ip.IsValid() {
			return ip, "", invalid("to: router %s has no network with an %s gateway address", r.Name, family)
		}
	}
	if !family.Has(ip) || !ip.IsGlobalUnicast() && !ip.IsLinkLocalUnicast() {
		return ip, "", invalid("to: %q is not a VM, a load balancer, a floating IP, a router or a unicast IP address", model.Shown(name))
	}
	return ip, network, nil
}

// loadBalancerNamed returns the load balancer that a destination may stand for, or nil.
func loadBalancerNamed(db state.Snapshot, destination string) *model.LoadBalancer {
	if kind, name := api.CutKind(destination); kind == "" || kind == model.KindLoadBalancer {
		return db.LoadBalancer(storedID(db, name))
	}
	return nil
}

// floatingIPNamed returns the floating IP that a destination may stand for, or nil.
func floatingIPNamed(db state.Snapshot, destination string) *model.FloatingIP {
	if kind, name := api.CutKind(destination); kind == "" || kind == model.KindFloatingIP {
		return db.FloatingIP(storedID(db, name))
	}
	return nil
}

// routerNamed returns the router that a destination may stand for, or nil.
func routerNamed(db state.Snapshot, destination string) *model.Router {
	if kind, name := api.CutKind(destination); kind == "" || kind == model.KindRouter {
		return db.Router(name)
	}
	return nil
}

// gatewayAddress returns an address at which a router answers pings: that in the sender's network, if it has one.
func gatewayAddress(db state.View, r *model.Router, from machine) (ip netip.Addr) {
	for _, id := range r.Internal {
		if n := db.Network(id); n != nil && n.GatewayIP.IsValid() && (!ip.IsValid() || from.network != nil && from.network.ID == id) {
			ip = n.GatewayIP
		}
	}
	return ip
}

// namesakes returns a note for each object that has the name of a destination, and that the trace has not chosen. A
// floating IP usually has the name of its target, which is no news if the trace to that target works.
func namesakes(db state.Snapshot, destination string, traced netip.Addr, works bool) (notes []string) {
	lb, f := loadBalancerNamed(db, destination), floatingIPNamed(db, destination)
	if lb != nil && len(vmname.Ports(db, destination)) > 0 {
		notes = append(notes, fmt.Sprintf("A load balancer has that name too. To trace to it, write loadbalancer:%s.", lb.Name))
	}
	if f != nil && f.FloatingIP != traced && (f.FixedIP != traced || !works) && traced.Is4() {
		notes = append(notes, fmt.Sprintf("A floating IP has that name too. To trace to it, write floating-ip:%s.", f.ID))
	}
	return notes
}

// storedID turns NAMESPACE/NAME into NAME if that is the id of a load balancer or a floating IP which inherits the
// namespace. A client with a namespace puts it before every name.
func storedID(db state.Snapshot, name string) string {
	namespace, bare, _ := strings.Cut(name, "/")
	if namespace == "" || db.LoadBalancer(name) != nil || db.FloatingIP(name) != nil {
		return name
	}
	var inherited string
	if lb := db.LoadBalancer(bare); lb != nil {
		inherited = defaults.Namespace(lb.NetworkID)
	} else if f := db.FloatingIP(bare); f != nil {
		inherited = defaults.Namespace(f.RouterName)
		if p := db.PortOfFloatingIP(f); inherited == "" && p != nil {
			inherited = defaults.Namespace(p.NetworkID)
		}
	}
	if inherited != namespace {
		return name
	}
	return bare
}

// publicAddress returns the floating IP of an address in a network, or the address if it has none.
func publicAddress(db state.Snapshot, network string, ip netip.Addr) netip.Addr {
	for f := range db.FloatingIPsByFixed(ip.String()) {
		if r := db.Router(f.RouterName); r != nil && slices.Contains(r.Internal, network) && f.FloatingIP.Is4() && ip.Is4() {
			return f.FloatingIP
		}
	}
	return ip
}

// addressOf returns the address of a port in a family.
func addressOf(db state.Snapshot, field string, p *model.Port, family model.Family) (netip.Addr, error) {
	switch in := db.In(family).Port(p.MAC); {
	case in == nil:
		return netip.Addr{}, invalid("%s: %s has no IPv6 address: network %s has no cidr6", field, vmName(p), p.NetworkID)
	case !family.Has(in.IP):
		if learned := handlers.VirtualAddresses(db.In(family), in); len(learned) > 0 {
			return learned[len(learned)-1], nil
		}
		return netip.Addr{}, invalid("%s: port %s of %s has no IPv4 address", field, p.MAC, vmName(p))
	default:
		return in.IP, nil
	}
}

// providerNetwork returns a FLAT or VLAN network that has an address and is not outside, or nil.
func providerNetwork(db state.Snapshot, ip netip.Addr) *model.Network {
	for n := range viewOf(db, ip).Networks() {
		if !n.Type.IsTunnel() && n.Prefix().Contains(ip) && len(slices.Collect(db.RoutersByExternal(n.ID))) == 0 {
			return db.Network(n.ID)
		}
	}
	return nil
}

// routerOutside returns the router that has an address as a floating IP, for SNAT or in a routed prefix, or nil.
// It is the router in the view of the address's family.
func routerOutside(snapshot state.Snapshot, ip netip.Addr) *model.Router {
	db := viewOf(snapshot, ip)
	for r := range db.Routers() {
		if r.SNATIP() == ip && handlers.CheckSNATAddress(db, r) == nil {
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
func routerRouting(db state.View, ip netip.Addr) *model.Router {
	for r := range db.RoutersWithRouteExternal() {
		if _, ok := handlers.RoutingTableOf(db, r.Name).RoutedWith(ip); ok {
			return r
		}
	}
	return nil
}

// routerOf returns the router of a network, or nil.
func routerOf(db state.View, network string) *model.Router {
	for r := range db.RoutersByInternal(network) {
		return r
	}
	return nil
}
