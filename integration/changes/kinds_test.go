package changes

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"testing"

	"kvnet/integration/internal/testbed"
	"kvnet/integration/server"
	"kvnet/model"
)

// What networks tell their guests: two of IPv4, then two of IPv6. Only queries for local names are sent there.
var (
	nameServers = []netip.Addr{
		netip.MustParseAddr("198.51.100.53"), netip.MustParseAddr("198.51.100.54"),
		netip.MustParseAddr("2001:db8:53::1"), netip.MustParseAddr("2001:db8:53::2"),
	}
	hostRoutes = []netip.Prefix{
		netip.MustParsePrefix("10.91.0.0/16"), netip.MustParsePrefix("10.92.0.0/16"),
		netip.MustParsePrefix("2001:db8:91::/48"), netip.MustParsePrefix("2001:db8:92::/48"),
	}
)

// kind is a kind of change. Its function makes one for a tenant and describes it, or returns "" and changes nothing.
type kind struct {
	name   string
	weight int // the slow ones are rare
	change func(*site, *tenant) string
}

var kinds = []kind{
	{"network/cidr6", 4, (*site).changePrefix6},
	{"network/mode", 2, (*site).changeMode},
	{"network/dns", 2, (*site).changeNameServers},
	{"network/routes", 2, (*site).changeHostRoutes},
	{"network/gateway", 1, (*site).changeGatewayAddress},
	{"network/mtu", 1, (*site).changeMTU},
	{"network/domain", 2, (*site).changeDomain},
	{"network/cluster", 2, (*site).changeClusterIngress},
	{"group/cluster", 2, (*site).changeClusterRule},
	{"port/macs", 2, (*site).changeAllowedMACs},
	{"port/address", 3, (*site).changeAddress},
	{"port/group", 2, (*site).changeGroup},
	{"port/delete", 3, (*site).deleteOrCreateVM},
	{"port/migrate", 2, (*site).migrate},
	{"plain/migrate", 2, (*site).migratePlain},
	{"plain/segment", 1, (*site).changePlainSegment},
	{"plain/quarantine", 2, (*site).changePlainQuarantine},
	{"group/rules", 4, (*site).changeRules},
	{"group/log", 1, (*site).changeGroupLog},
	{"group/audit", 1, (*site).changeAudit},
	{"port/no-group", 1, (*site).changeHasGroup},
	{"policy/create", 4, (*site).createPolicy},
	{"policy/oppose", 2, ofPolicy((*site).opposePolicy)},
	{"policy/action", 1, ofPolicy((*site).changeAction)},
	{"policy/priority", 1, ofPolicy((*site).changePriority)},
	{"policy/rules", 2, ofPolicy((*site).changePolicyRules)},
	{"policy/log", 1, ofPolicy((*site).changePolicyLog)},
	{"policy/delete", 5, ofPolicy((*site).deletePolicy)},
	{"router/networks", 3, (*site).changeAttachment},
	{"router/snat", 2, (*site).changeSNAT},
	{"router/address", 2, (*site).changeExternalAddress},
	{"router/mac", 1, (*site).changeRouterMAC},
	{"router/routed4", 2, (*site).changeRouted4},
	{"router/routed6", 2, (*site).changeRouted6},
	{"router/routes", 2, (*site).changeStaticRoute},
	{"router/gateway", 2, (*site).moveRouter},
	{"floating/target", 4, (*site).changeFloatingIP},
	{"floating/address", 2, (*site).changeFloatingAddress},
	{"floating/distribution", 2, (*site).changeDistribution},
	{"floating/forward", 3, (*site).changeForwardedPort},
	{"balancer/members", 4, (*site).changeMembers},
	{"balancer/check", 1, (*site).changeHealthCheck},
	{"balancer/health", 2, (*site).changeHealth},
	{"balancer/ports", 2, (*site).changePorts},
	{"balancer/affinity", 1, (*site).changeAffinity},
	{"balancer/preserve", 1, (*site).changePreserveClient},
	{"tenant/bandwidth", 2, (*site).changeBandwidth},
	{"node/drain", 1, (*site).drain},
	{"server/restart", 1, (*site).restart},
	{"upstream/forget", 2, (*site).forgetNeighbours},
}

// The following kinds have decks of their own, so that even a short run has them all.

// disturbances stop traffic through a peering, and restoration undoes them all.
var (
	disturbances = []kind{
		{"peering/consent", 1, (*site).changeConsent},
		{"peering/key", 1, (*site).changeKey},
		{"peering/narrow", 1, (*site).narrowEntry},
		{"peering/ipv4", 1, (*site).changeIPv4Peer},
		{"peering/detach", 1, (*site).detachHubNetwork},
		{"peering/network", 1, (*site).deleteHubNetwork},
		{"peering/router", 1, (*site).deleteHubRouter},
	}
	restoration = kind{"peering/restore", 1, (*site).restorePeerings}
)

var peeringKinds = slices.Concat(disturbances, []kind{
	{"peering/width", 1, (*site).changeWidth},
	{"peering/migrate", 1, (*site).migrateInHub},
})

// siteKinds need a site that has settled.
func siteKinds() []kind {
	all := []kind{
		{"uplink/external", 1, (*site).moveExternalUplink},
		{"uplink/gateway", 1, (*site).moveGatewayUplink},
		{"uplink/worker", 1, (*site).moveWorkerUplink},
		{"tunnels/together", 1, (*site).moveTunnelsTogether},
		{"tunnels/in-turn", 1, (*site).moveTunnelsInTurn},
		{"plain/flood", 1, unlessQuarantined((*site).floodPlain)},
		{"plain/bystander", 1, unlessQuarantined((*site).restartBystander)},
		{"fault/cables", 1, (*site).pullExternalCables},
		{"fault/link", 1, (*site).stopLink},
	}
	if !testing.Short() { // kvnet check waits six seconds for lost probes
		all = append(all, kind{"uplink/mtu", 1, (*site).narrowUplink},
			kind{"fault/silence", 1, (*site).silenceExternalPorts}, kind{"fault/worker", 1, (*site).pullWorkerCable})
	}
	return all
}

func pick[T any](s *site, from []T) T { return from[s.random.IntN(len(from))] }

func pickOther[T comparable](s *site, from []T, not ...T) T { return pick(s, without(from, not)) }

func toggled[T comparable](list []T, x T) []T {
	if slices.Contains(list, x) {
		return without(list, []T{x})
	}
	return append(slices.Clone(list), x)
}

// rarely is the condition of a change that stops traffic. Its reversal has none, so most paths work most of the time.
func (s *site) rarely() bool { return s.random.IntN(3) == 0 }

// flip changes a setting that traffic needs.
func (s *site) flip(on *bool, what string) string {
	if *on && !s.rarely() {
		return ""
	}
	*on = !*on
	return fmt.Sprintf("%s: %t", what, *on)
}

func (t *tenant) oldVMs() []*vm { return append([]*vm{t.client, t.neighbour}, t.servers...) }

func (s *site) changePrefix6(t *tenant) string {
	n := pick(s, t.networks())
	if n.has(model.IPv6) && s.random.IntN(5) == 0 {
		n.prefix6 = netip.Prefix{}
		return n.ID + " loses its cidr6"
	}
	n.prefix6 = pickOther(s, t.prefixes6(), t.front.prefix6, t.back.prefix6)
	return fmt.Sprintf("%s gets %s with %s", n.ID, n.prefix6, n.mode)
}

func (s *site) changeMode(t *tenant) string {
	n := pick(s, t.networks())
	if !n.has(model.IPv6) {
		return ""
	}
	n.mode = pickOther(s, []model.IPv6Mode{model.ModeSLAAC, model.ModeDHCPv6}, n.mode)
	return fmt.Sprintf("%s uses %s", n.ID, n.mode)
}

func (s *site) changeNameServers(t *tenant) string {
	n := pick(s, t.networks())
	n.dnses = toggled(n.dnses, pick(s, nameServers[1:])) // the first stays, so that no default applies
	return fmt.Sprintf("%s has the DNS servers %v", n.ID, n.dnses)
}

func (s *site) changeHostRoutes(t *tenant) string {
	n := pick(s, t.networks())
	n.hostRoutes = toggled(n.hostRoutes, pick(s, hostRoutes))
	return fmt.Sprintf("%s has the host routes %v", n.ID, n.hostRoutes)
}

func (s *site) changeGatewayAddress(t *tenant) string {
	n := pick(s, t.networks())
	n.gatewayHost = pickOther(s, []int{1, 2, 3}, n.gatewayHost)
	return fmt.Sprintf("%s has the gateway %s", n.ID, n.gateway(model.IPv4))
}

func (s *site) changeMTU(t *tenant) string {
	n := pick(s, t.networks())
	n.MTU = pickOther(s, []int{testbed.TunnelMTU, testbed.TunnelMTU - 20}, n.MTU)
	return fmt.Sprintf("%s has the MTU %d", n.ID, n.MTU)
}

// changeAddress may give a VM the address that another has had.
func (s *site) changeAddress(t *tenant) string {
	v := pick(s, t.oldVMs())
	var used []int
	for _, other := range t.vms {
		used = append(used, other.host)
	}
	v.host = pickOther(s, []int{11, 12, 13, 14, 15, 21, 22}, used...)
	t.web.former = without(t.web.former, []*vm{v})
	return fmt.Sprintf("%s gets %s", v.name, v.address(model.IPv4))
}

func (s *site) changeGroup(t *tenant) string {
	v := pick(s, t.oldVMs())
	v.restricted = !v.restricted
	return fmt.Sprintf("%s has the restricted group: %t", v.name, v.restricted)
}

func (s *site) changeRules(t *tenant) string {
	rule := pick(s, allTraffic())
	closed := slices.DeleteFunc(allTraffic(), func(r traffic) bool { return !t.closed[r] })
	if len(closed) > s.random.IntN(2) {
		rule = pick(s, closed)
	}
	t.closed[rule] = !t.closed[rule]
	return fmt.Sprintf("the restricted group of %s allows %s %s %s: %t",
		t.name, rule.direction, familyName(rule.family), rule.protocol, !t.closed[rule])
}

// deleteOrCreateVM deletes at most one server of a tenant at a time. Its load balancer may still list it.
func (s *site) deleteOrCreateVM(t *tenant) string {
	if i := slices.IndexFunc(t.servers, func(v *vm) bool { return v.deleted }); i >= 0 {
		v := t.servers[i]
		v.deleted, v.booted = false, false
		s.plug(v)
		return fmt.Sprintf("%s is created on %s", v.name, v.worker)
	}
	v := pick(s, t.servers)
	if s.random.IntN(2) == 0 {
		t.web.members = without(t.web.members, []*vm{v})
	}
	v.deleted, t.web.former = true, without(t.web.former, []*vm{v})
	s.unplug(v, v.worker)
	return fmt.Sprintf("%s is deleted; listed as a member: %t", v.name, slices.Contains(t.web.members, v))
}

func (s *site) migrate(t *tenant) string {
	v := pick(s, t.oldVMs())
	if v.deleted {
		return ""
	}
	source := v.worker
	v.worker = pickOther(s, s.Workers, source)
	s.plug(v)
	s.write()
	s.unplug(v, source)
	return fmt.Sprintf("%s migrates to %s", v.name, v.worker)
}

func (s *site) changeAttachment(t *tenant) string {
	n := pick(s, t.networks())
	for _, other := range t.networks() {
		if !other.attached {
			n = other
		}
	}
	return s.flip(&n.attached, n.ID+" is attached")
}

func (s *site) changeSNAT(t *tenant) string { return s.flip(&t.snat, t.name+" has SNAT") }

func (s *site) changeExternalAddress(t *tenant) string {
	t.externalHost = pickOther(s, []int{110, 120, 130, 140}, s.tenants[0].externalHost, s.tenants[1].externalHost)
	s.routeUpstream(t)
	return fmt.Sprintf("%s has the external address %s", t.name, t.external(model.IPv4))
}

func (s *site) changeRouterMAC(t *tenant) string {
	t.routerMAC++
	return t.name + " has another router MAC"
}

// changeRouted4 is for the first tenant alone, because all have the same prefixes.
func (s *site) changeRouted4(t *tenant) string {
	if t != s.tenants[0] {
		return ""
	}
	t.routed[model.IPv4] = !t.routed[model.IPv4]
	return fmt.Sprintf("%s has routeExternal: %t", t.name, t.routed[model.IPv4])
}

func (s *site) changeRouted6(t *tenant) string {
	on := t.routed[model.IPv6]
	defer func() { t.routed[model.IPv6] = on }()
	return s.flip(&on, t.name+" has routeExternal6")
}

func (s *site) changeStaticRoute(t *tenant) string {
	if t.nextHop = pickOther(s, append([]*vm{nil}, t.servers...), t.nextHop); t.nextHop == nil {
		return t.name + " has no static routes"
	}
	return fmt.Sprintf("the static routes of %s lead to %s", t.name, t.nextHop.name)
}

func (s *site) gatewayOf(t *tenant) string {
	s.t.Helper()
	r, err := s.Router(s.ctx, t.name)
	s.must(err)
	return r.Gateway
}

func (s *site) awaitDeparture(t *tenant, gateway string) {
	s.t.Helper()
	s.Eventually(t.name+" leaves "+gateway, func() error {
		if now := s.gatewayOf(t); now == gateway || now == "" {
			return fmt.Errorf("its gateway is %q", now)
		}
		return nil
	})
}

func (s *site) moveRouter(t *tenant) string {
	if s.drained != "" {
		return ""
	}
	source, body := s.gatewayOf(t), s.routerBody(t)
	target := without(s.Gateways, []string{source})[0]
	body["gateway"] = target
	s.Must(s.ctx, http.MethodPut, server.ObjectPath("router", t.name), body)
	return fmt.Sprintf("%s moves to %s", t.name, target)
}

func (s *site) drain(t *tenant) string {
	const gateways = "/kvnet/v1/gateways/"
	if gateway := s.drained; gateway != "" {
		s.drained = ""
		s.Must(s.ctx, http.MethodPost, gateways+gateway+"/undrain", nil)
		return gateway + " is undrained"
	}
	s.drained = s.gatewayOf(t)
	s.Must(s.ctx, http.MethodPost, gateways+s.drained+"/drain?force=true", nil)
	for _, t := range s.tenants {
		s.awaitDeparture(t, s.drained)
		s.touched[t] = true
	}
	return s.drained + " is drained"
}

func (s *site) changeFloatingIP(t *tenant) string {
	f := pick(s, s.floating)
	target, name := floatingIP{address: f.address}, "nothing"
	switch n := s.random.IntN(5); {
	case n < 2:
		target.vm = pick(s, []*vm{t.client, t.servers[0], t.servers[1]})
		name = target.vm.name
	case n < 4:
		target.balancer, name = t.web, t.web.name
	}
	if slices.ContainsFunc(s.floating, func(o *floatingIP) bool { return o.vm == target.vm && o.balancer == target.balancer }) {
		return ""
	}
	*f = target
	return fmt.Sprintf("%s leads to %s", f.address, name)
}

func (s *site) changeForwardedPort(t *tenant) string {
	if t.forward != nil && s.rarely() {
		t.forward = nil
		return t.name + " forwards no port"
	}
	t.forwardTo(pick(s, t.servers))
	return fmt.Sprintf("a new load balancer of %s forwards the port to %s", t.name, t.forward.members[0].name)
}

func (s *site) changeMembers(t *tenant) string {
	b, v := t.web, pick(s, t.servers)
	if slices.Contains(b.members, v) && len(b.members) == 1 && !s.rarely() {
		return ""
	}
	b.members, b.former = toggled(b.members, v), without(b.former, []*vm{v})
	member := slices.Contains(b.members, v)
	if !member && !v.deleted {
		b.former = append(b.former, v)
	}
	return fmt.Sprintf("%s is a member of %s: %t", v.name, b.name, member)
}

func (s *site) changeHealthCheck(t *tenant) string {
	t.web.checked = !t.web.checked
	return fmt.Sprintf("%s has a health check: %t", t.web.name, t.web.checked)
}

func (s *site) changeHealth(t *tenant) string {
	v := pick(s, t.servers)
	if i := slices.IndexFunc(t.servers, func(v *vm) bool { return !v.healthy() }); i >= 0 && !s.rarely() {
		v = t.servers[i]
	}
	t.web.checked = t.web.checked || v.healthy()
	s.must(v.setHealthy(!v.healthy()))
	return fmt.Sprintf("%s is healthy: %t; %s has a health check: %t", v.name, v.healthy(), t.web.name, t.web.checked)
}

func (s *site) changePorts(t *tenant) string {
	switch b := t.web; {
	case b.port != webPort:
		b.port = webPort
	case s.rarely():
		b.port = webPort + 1
	default:
		b.targetPort = pickOther(s, []uint16{webTarget, webTarget + 1}, b.targetPort)
	}
	return fmt.Sprintf("%s leads port %d to %d", t.web.name, t.web.port, t.web.targetPort)
}

func (s *site) changeAffinity(t *tenant) string {
	t.web.affinity = !t.web.affinity
	return fmt.Sprintf("%s has session affinity: %t", t.web.name, t.web.affinity)
}

func (s *site) changePreserveClient(t *tenant) string {
	t.web.preserveClient = !t.web.preserveClient
	return fmt.Sprintf("%s has preserveClientAddress: %t", t.web.name, t.web.preserveClient)
}

func (s *site) restart(*tenant) string {
	s.must(s.Kill())
	s.must(s.Server.Start(s.ctx))
	s.WaitHealthy(s.ctx)
	for _, t := range s.tenants {
		s.touched[t] = true
	}
	return "the server is killed and started"
}

// forgetNeighbours makes the upstream router resolve all addresses again, through the snooping switch.
func (s *site) forgetNeighbours(*tenant) string {
	s.must(s.outside.ns.IP(s.ctx, "neighbour", "flush", "dev", "eth0"))
	return "the upstream router forgets its neighbours"
}
