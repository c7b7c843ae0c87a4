package changes

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"slices"

	"kvnet/integration/internal/testbed"
	"kvnet/integration/lab"
	"kvnet/integration/server"
	"kvnet/model"
)

// This file has what the tenants want, and writes it to the server.

type object = testbed.Object

var (
	families  = []model.Family{model.IPv4, model.IPv6}
	protocols = []string{model.ProtocolUDP, model.ProtocolTCP}

	external6 = netip.MustParsePrefix("2001:db8:ffff::/64")
	internet  = map[model.Family]netip.Addr{
		model.IPv4: netip.MustParseAddr(lab.InternetIP),
		model.IPv6: netip.MustParseAddr("2001:db8:eeee::5"),
	}
)

// Each way to a guest has its own port, because connections that share one do not survive a gateway change.
const (
	directPort    = 7000
	webPort       = 80
	webTarget     = 8080 // or the next
	forwardedPort = 4500
	forwardTarget = 4600
	healthPort    = 8099
)

// derived returns the IPv6 address that kvnet derives from an IPv4 address.
func derived(prefix netip.Prefix, ip netip.Addr) netip.Addr {
	if !prefix.IsValid() {
		return netip.Addr{}
	}
	b := prefix.Addr().As16()
	copy(b[12:], ip.AsSlice())
	return netip.AddrFrom16(b)
}

type network struct {
	testbed.Network
	tenant      *tenant
	attached    bool // to the tenant's router
	gatewayHost int
	prefix6     netip.Prefix // invalid: none
	mode        model.IPv6Mode
	dnses       []netip.Addr
	hostRoutes  []netip.Prefix // through the gateway

	domain         string
	clusterIngress bool
}

func (n *network) has(f model.Family) bool { return f == model.IPv4 || n.prefix6.IsValid() }

// address returns the address of a VIP or a DHCPv6 client, which is invalid if the network lacks the family.
func (n *network) address(f model.Family, host int) netip.Addr {
	if f == model.IPv4 {
		return n.Address(host)
	}
	return derived(n.prefix6, n.Address(host))
}

func (n *network) gateway(f model.Family) netip.Addr {
	if f == model.IPv4 {
		return n.Address(n.gatewayHost)
	}
	return n.prefix6.Addr().Next()
}

func (n *network) body() object {
	body := n.Body()
	body["gatewayIp"] = n.gateway(model.IPv4)
	if n.Type.IsTunnel() {
		body["dedicatedBridge"] = false
	}
	if n.has(model.IPv6) {
		body["cidr6"], body["ipv6Mode"] = n.prefix6, n.mode
	}
	body["dnses"] = slices.DeleteFunc(slices.Clone(n.dnses), func(ip netip.Addr) bool { return !n.has(familyOf(ip)) })
	routes := []object{}
	for _, to := range n.hostRoutes {
		if f := familyOf(to.Addr()); n.has(f) {
			routes = append(routes, object{"destination": to, "nexthop": n.gateway(f)})
		}
	}
	body["hostRoutes"] = routes
	body["dnsDomain"], body["clusterIngress"] = n.domain, n.clusterIngress
	if n == n.tenant.front {
		n.tenant.addBandwidth(body)
	}
	return body
}

func familyOf(ip netip.Addr) model.Family {
	if ip.Is4() {
		return model.IPv4
	}
	return model.IPv6
}

func familyName(f model.Family) string {
	if f == model.IPv4 {
		return "IPv4"
	}
	return "IPv6"
}

// vm is a port with its guest.
type vm struct {
	*guest
	network    *network
	host       int
	worker     string
	deleted    bool
	hasGroup   bool
	restricted bool // it has the tenant's changing security group, and not the open one
	newcomer   bool // it boots after each change of its network
}

func (v *vm) address(f model.Family) netip.Addr {
	if n := v.network; f == model.IPv6 && n.has(f) && n.mode == model.ModeSLAAC {
		return model.WithMAC(n.prefix6, model.MAC(v.mac))
	}
	return v.network.address(f, v.host)
}

func (v *vm) isFirstServer() bool { return slices.Index(v.network.tenant.servers, v) == 0 }

func (v *vm) allows(t traffic) bool {
	return v.hasGroup && (!v.restricted || !v.network.tenant.closed[t])
}

func (v *vm) body() object {
	t := v.network.tenant
	group := t.name + "-open"
	if v.restricted {
		group = t.name + "-restricted"
	}
	body := testbed.PortBody(v.name, v.network.ID, v.mac.String(), v.address(model.IPv4).String(), v.worker, group)
	if !v.hasGroup {
		body["securityGroups"] = []string{}
	}
	if slices.Contains(t.servers, v) {
		allowed := []netip.Prefix{t.behind(model.IPv4)}
		if v.network.has(model.IPv6) {
			allowed = append(allowed, t.behind(model.IPv6))
		}
		if v.isFirstServer() {
			allowed = append(allowed, netip.PrefixFrom(t.back.Address(nestedHost), 32))
			t.addBandwidth(body)
		}
		body["allowedAddresses"] = allowed
	}
	if v.isFirstServer() && t.nested {
		body["allowedMacs"] = []string{t.nestedMAC().String()}
	}
	return body
}

// traffic is what one rule of a security group allows.
type traffic struct {
	direction string
	family    model.Family
	protocol  string
}

func allTraffic() (all []traffic) {
	for _, direction := range []string{"ingress", "egress"} {
		for _, f := range families {
			for _, protocol := range protocols {
				all = append(all, traffic{direction, f, protocol})
			}
		}
	}
	return all
}

func groupBody(id string, closed map[traffic]bool, admitsCluster bool) object {
	var rules []object
	if admitsCluster {
		rules = append(rules, object{"direction": "ingress", "cluster": true})
	}
	for _, t := range allTraffic() {
		if !closed[t] {
			rules = append(rules, object{"direction": t.direction, "etherType": familyName(t.family), "protocol": t.protocol})
		}
	}
	return testbed.GroupBody(id, rules...)
}

func (t *tenant) restrictedBody() object {
	body := groupBody(t.name+"-restricted", t.closed, t.admitsCluster)
	body["audit"] = t.audit
	if t.log != "" {
		body["log"] = t.log
	}
	return body
}

type balancer struct {
	name             string
	network          *network
	host             int
	port, targetPort uint16
	members          []*vm
	former           []*vm // members that were removed while they ran
	checked          bool
	affinity         bool
	preserveClient   bool
}

func (b *balancer) vip(f model.Family) netip.Addr { return b.network.address(f, b.host) }

// usable returns the members that get new flows.
func (b *balancer) usable() []*vm {
	running := slices.DeleteFunc(slices.Clone(b.members), func(v *vm) bool { return v.deleted })
	if healthy := slices.DeleteFunc(slices.Clone(running), func(v *vm) bool { return !v.healthy() }); b.checked && len(healthy) > 0 {
		return healthy
	}
	return running
}

func (b *balancer) body() object {
	var members []netip.Addr
	for _, v := range b.members {
		members = append(members, v.address(model.IPv4))
	}
	var rules []object
	for _, protocol := range protocols {
		rules = append(rules, object{"protocol": protocol, "portRangeMin": b.port, "portRangeMax": b.port, "targetPort": b.targetPort})
	}
	body := object{
		"name": b.name, "networkId": b.network.ID, "vip": b.vip(model.IPv4), "members": members, "rules": rules,
		"preserveClientAddress": b.preserveClient,
	}
	if b.network.has(model.IPv6) {
		body["vip6"] = "auto"
	}
	if b.checked {
		body["healthCheck"] = object{"type": "TCP", "port": healthPort, "interval": 1, "unhealthyAfter": 2, "healthyAfter": 1}
	}
	if b.affinity {
		body["sessionAffinity"] = 600
	}
	return body
}

// tenant has a router between a network of clients and one of servers. All tenants have the same IPv4 addresses.
type tenant struct {
	name        string
	number      int
	front, back *network
	client      *vm   // in front
	neighbour   *vm   // a client in back
	servers     []*vm // in back
	vms         []*vm
	closed      map[traffic]bool // in the restricted group
	log         string           // of that group
	audit       bool

	nested        bool        // the first server has allowedMacs
	pod           *lab.Mobile // of the first server
	admitsCluster bool        // the restricted group does
	kbps          int         // its bandwidth limits; 0: none

	routerMAC    byte // its last byte
	externalHost int
	snat         bool
	routed       map[model.Family]bool
	nextHop      *vm // of the static routes; nil: none

	web      *balancer
	forward  *balancer // has a port of the SNAT address; nil: none
	forwards int       // how many there have been

	plain *plainNetwork
}

func (t *tenant) networks() []*network { return []*network{t.front, t.back} }

// sites6 are the global and the unique local prefix from which the tenant's networks get theirs.
func (t *tenant) sites6() []netip.Prefix {
	return []netip.Prefix{
		netip.MustParsePrefix(fmt.Sprintf("2001:db8:%d::/48", t.number)),
		netip.MustParsePrefix(fmt.Sprintf("fd00:0:%d::/48", t.number)),
	}
}

func (t *tenant) prefixes6() (all []netip.Prefix) {
	for _, site := range t.sites6() {
		for subnet := range byte(2) {
			b := site.Addr().As16()
			b[7] = subnet + 1
			all = append(all, netip.PrefixFrom(netip.AddrFrom16(b), 64))
		}
	}
	return all
}

// behind is the destination of a static route. Every server has its first address.
func (t *tenant) behind(f model.Family) netip.Prefix {
	if f == model.IPv4 {
		return netip.MustParsePrefix("192.168.77.0/24")
	}
	return netip.MustParsePrefix(fmt.Sprintf("2001:db8:77:%d::/64", t.number))
}

func (t *tenant) hasStaticRoute(f model.Family) bool {
	return t.nextHop != nil && t.back.attached && t.back.has(f)
}

func (t *tenant) external(f model.Family) netip.Addr {
	ip := testbed.External.Address(t.externalHost)
	if f == model.IPv6 {
		return derived(external6, ip)
	}
	return ip
}

func (t *tenant) mac() string { return fmt.Sprintf("02:00:00:%02x:ff:%02x", t.number, t.routerMAC) }

func (s *site) routerBody(t *tenant) object {
	var internal []string
	for _, n := range t.networks() {
		if n.attached {
			internal = append(internal, n.ID)
		}
	}
	body := testbed.RouterBody(t.name, t.mac(), testbed.External.ID, t.external(model.IPv4).String(), internal...)
	body["enableSnat"], body["routeExternal"], body["routeExternal6"] = t.snat, t.routed[model.IPv4], t.routed[model.IPv6]
	routes := []object{}
	for _, f := range families {
		if t.hasStaticRoute(f) {
			routes = append(routes, object{"destination": t.behind(f), "nexthop": t.nextHop.address(f)})
		}
	}
	body["routes"] = routes
	body["peerings"] = s.hub.peerings[t].ofTenant.bodies(s.hub.tenant)
	t.addBandwidth(body)
	return body
}

// floatingIP is an external address that moves between the VMs and load balancers of all tenants.
type floatingIP struct {
	address  netip.Addr
	vm       *vm
	balancer *balancer
}

func floatingBody(id string, t *tenant, floating, fixed netip.Addr) object {
	return object{"id": id, "routerName": t.name, "networkName": testbed.External.ID, "floatingIp": floating, "fixedIp": fixed}
}

// stored is an object as the server should have it.
type stored struct{ kind, key, body string }

func (o stored) same(other stored) bool { return o.kind == other.kind && o.key == other.key }

// objects returns all objects, each after those that it refers to.
func (s *site) objects() (all []stored) {
	add := func(kind, key string, body object) {
		encoded, err := json.Marshal(body)
		s.must(err)
		all = append(all, stored{kind, key, string(encoded)})
	}
	external := testbed.External.Body()
	external["cidr6"], external["ipv6Mode"] = external6, model.ModeExternal
	external["floatingPool"] = object{"start": floatingPool.Start, "end": floatingPool.End}
	external["distributedFloatingIps"] = s.distributes
	add("network", testbed.External.ID, external)
	for _, t := range s.tenants {
		add("security-group", t.name+"-open", groupBody(t.name+"-open", nil, false))
		add("security-group", t.name+"-restricted", t.restrictedBody())
		for _, n := range t.networks() {
			add("network", n.ID, n.body())
		}
		for _, v := range t.vms {
			if !v.deleted {
				add("port", v.mac.String(), v.body())
			}
		}
		t.plain.addObjects(add)
		add("router", t.name, s.routerBody(t))
		add("loadbalancer", t.web.name, t.web.body())
		if b := t.forward; b != nil {
			add("loadbalancer", b.name, b.body())
			body := floatingBody(b.name, t, t.external(model.IPv4), b.vip(model.IPv4))
			body["shareAddress"] = true
			add("floating-ip", b.name, body)
		}
	}
	s.addHubObjects(add)
	for _, f := range s.floating {
		id := "floating-" + f.address.String()
		if f.vm != nil {
			body := floatingBody(id, f.vm.network.tenant, f.address, f.vm.address(model.IPv4))
			body["vmName"] = f.vm.name
			add("floating-ip", id, body)
		} else if f.balancer != nil {
			add("floating-ip", id, floatingBody(id, f.balancer.network.tenant, f.address, f.balancer.vip(model.IPv4)))
		}
	}
	for _, x := range s.policies {
		add("firewall-policy", x.name, x.body())
	}
	return all
}

// write sends the server the objects that have changed.
func (s *site) write() {
	s.t.Helper()
	wanted := s.objects()
	for _, o := range slices.Backward(s.written) {
		if !slices.ContainsFunc(wanted, o.same) {
			s.Must(s.ctx, http.MethodDelete, server.ObjectPath(o.kind, o.key), nil)
		}
	}
	for _, o := range wanted {
		if i := slices.IndexFunc(s.written, o.same); i < 0 {
			s.Create(s.ctx, o.kind, json.RawMessage(o.body))
		} else if s.written[i] != o {
			s.Must(s.ctx, http.MethodPut, server.ObjectPath(o.kind, o.key), json.RawMessage(o.body))
		}
	}
	s.written = wanted
	s.routeFloatingPool()
}
