package check

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"kvnet/handlers"
	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/diagnosis/guest"
	"kvnet/southbound/flow"
	"kvnet/southbound/packet"
	"kvnet/southbound/tap"
	"kvnet/southbound/trace"
)

const (
	// addressWait covers the second after which a guest repeats its ARP request.
	addressWait = 1500 * time.Millisecond
	// maxGuests bounds the guests that one check tests.
	maxGuests = 1000
)

// evaluation turns what an experiment has seen into findings.
type evaluation func(tap.Seen)

// addresses tests what other machines believe of kvnet's addresses: guests, LAN hosts and upstream routers.
func (c *checker) addresses(ctx context.Context) error {
	upstream, err := c.resolveUpstream6(ctx)
	if err != nil {
		return err
	}
	x := tap.Experiment{Wait: addressWait}
	var evaluations []evaluation
	for _, p := range c.portsWithDrops(ctx) {
		evaluations = append(evaluations, c.guestAddress(&x, p))
	}
	for r := range c.DB.Routers() {
		site := handlers.SiteOf(c.DB.View, r.Name)
		if uplink := c.uplinkOf(site); uplink != nil {
			tests := []evaluation{c.addressConflicts(&x, site, uplink)}
			tests = append(tests, c.returnPaths(&x, r, uplink, upstream)...)
			evaluations = append(evaluations, c.unlessMoved(r, tests))
		}
	}
	seen, err := c.run(ctx, x)
	if err != nil || len(x.Probes) == 0 {
		return err
	}
	for _, evaluate := range evaluations {
		evaluate(seen)
	}
	return nil
}

// uplinkOf returns the port by which a router's gateway reaches the external network, or nil if test packets cannot leave by it.
func (c *checker) uplinkOf(site handlers.Site) *model.SwitchPort {
	if !c.controls(site.Integration) {
		return nil
	}
	return c.DB.SwitchPort(site.Integration, site.Patch)
}

// nextHop is an upstream router as one gateway sees it.
type nextHop struct {
	gateway, network string
	ip               netip.Addr
}

func nextHopOf(site handlers.Site) nextHop { return nextHop{site.Hostname, site.External, site.PeerIP} }

// resolveUpstream6 asks the IPv6 next hops of routed prefixes for their MACs, which only the switches keep. It leaves out silent ones.
func (c *checker) resolveUpstream6(ctx context.Context) (map[nextHop]model.MAC, error) {
	x, taps := tap.Experiment{Wait: addressWait, Enough: allSeen}, map[nextHop]int{}
	isIPv6 := func(route model.Route) bool { return route.Nexthop.Is6() }
	for r := range c.DB.Routers() {
		if !slices.ContainsFunc(decide.UpstreamRoutes(c.DB.View, r), isIPv6) {
			continue
		}
		site := handlers.SiteOf(c.DB.In(model.IPv6), r.Name)
		_, asked := taps[nextHopOf(site)]
		if uplink := c.uplinkOf(site); uplink != nil && site.PeerIP.IsValid() && !asked {
			taps[nextHopOf(site)] = askWhoHas(&x, site, uplink, solicitingMAC(len(x.Taps)), site.PeerIP)
		}
	}
	seen, err := c.run(ctx, x)
	if err != nil {
		return nil, err
	}
	macs := map[nextHop]model.MAC{}
	for hop, i := range taps {
		if len(seen[i]) > 0 {
			macs[hop], _ = guest.Source(seen[i][0])
		}
	}
	return macs, nil
}

// askWhoHas sends a request for an address to a router's external network. It returns the index of the tap for the responses.
func askWhoHas(x *tap.Experiment, site handlers.Site, uplink *model.SwitchPort, from model.MAC, ip netip.Addr) int {
	x.Taps = append(x.Taps, flow.Rule{Switch: uplink.DPID, Match: flow.Match{InPort: flow.NumberedPort(uplink.Number), EthDst: from}})
	x.Probes = append(x.Probes, sendFrom(uplink, packet.Tagged(guest.Request(from, ip), site.ExternalTag)))
	return len(x.Taps) - 1
}

// unlessMoved evaluates a router's tests only if it is still on the gateway that sent them. Its new gateway would
// look like another host with its addresses.
func (c *checker) unlessMoved(r *model.Router, tests []evaluation) evaluation {
	gatewayIn := func(db state.Snapshot) string { return handlers.SiteOf(db.View, r.Name).Hostname }
	return func(seen tap.Seen) {
		if c.Engine.HasPlannedFor(func(latest state.Snapshot) bool { return gatewayIn(latest) != gatewayIn(c.DB) }) {
			c.addFor(skipped, "address", model.RefOf(r), "it has moved to another gateway during the check, so its addresses are not tested", "check again")
			return
		}
		for _, evaluate := range tests {
			evaluate(seen)
		}
	}
}

// portsWithDrops returns the ports that have a counter of port security, which a switch learns with the first drop.
func (c *checker) portsWithDrops(ctx context.Context) (ports []*model.Port) {
	var mu sync.Mutex
	found := map[model.MAC]bool{}
	var g errgroup.Group
	g.SetLimit(atOnce)
	for d, b := range c.bridges {
		s := c.Session(d)
		if s == nil || !c.controls(d) || b.Name == model.BridgeTunnel {
			continue
		}
		g.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, askTimeout)
			defer cancel()
			counters, _ := s.FlowsWithin(ctx, flow.TableDrops, guest.Dropped) // foreignRules reports a switch that cannot be read
			mu.Lock()
			defer mu.Unlock()
			for _, e := range counters {
				p := c.DB.Port(handlers.Subject(e.WithoutTimeouts().Rule.Match.Metadata.Value).MAC())
				if p != nil && !found[p.MAC] && len(ports) < maxGuests {
					found[p.MAC], ports = true, append(ports, p)
				}
			}
			return nil
		})
	}
	_ = g.Wait() // none fails
	return ports
}

func (c *checker) guestAddress(x *tap.Experiment, p *model.Port) evaluation {
	t, ok := guest.Add(x, c.DB.View, p, model.IPv4)
	return func(seen tap.Seen) {
		if !ok {
			return
		}
		remedy := "let the guest use DHCP and its port's MAC; or correct the port, or add the address to its allowedAddresses, and a further MAC to its allowedMacs"
		if t.InPod() {
			remedy = "let the guest use DHCP and its port's MAC; or put the address, and a further MAC as allowedMacs, into the VM's annotation interfaces: " + c.edit(model.RefOf(p))
		}
		switch mismatch := t.Mismatch(seen); {
		case mismatch != "" && t.Responds(seen):
			c.addFor(warning, "guest", model.RefOf(p), mismatch, remedy)
		case mismatch != "":
			c.addFor(problem, "guest", model.RefOf(p), mismatch, remedy)
		case !t.Responds(seen) && t.InPod(): // every launcher pod causes drops, so they prove nothing
			c.addFor(skipped, "guest", model.RefOf(p), t.Silence()+": its guest is still booting, or has not asked for a lease",
				"nothing, if it is booting. If its address has changed, renew the guest's lease or restart it; else look at its console")
		case !t.Responds(seen):
			c.addFor(warning, "guest", model.RefOf(p), t.Silence()+", and port security has dropped packets of it within the last hour", remedy)
		}
	}
}

// addressConflicts asks the external network who has a router's addresses. Its gateway does not get its own requests.
func (c *checker) addressConflicts(x *tap.Experiment, site handlers.Site, uplink *model.SwitchPort) evaluation {
	holders := map[netip.Addr]model.Ref{}
	for f := range c.DB.FloatingIPsByRouter(site.Router) {
		holders[f.FloatingIP] = model.RefOf(f)
	}
	for _, f := range []model.Family{model.IPv4, model.IPv6} {
		holders[handlers.SiteOf(c.DB.In(f), site.Router).SNATIP] = model.Ref{Kind: model.KindRouter, Key: site.Router}
	}
	delete(holders, netip.Addr{})
	taps := map[netip.Addr]int{}
	// Each address has its own requester, so that the responses for one do not crowd out those for others.
	for ip := range holders {
		taps[ip] = askWhoHas(x, site, uplink, probeMAC(len(x.Taps)), ip)
	}
	return func(seen tap.Seen) {
		for ip, i := range taps {
			for _, frame := range seen[i] {
				if mac, _ := guest.Source(frame); mac != site.ExternalMAC && !c.isAnsweringNode(holders[ip], mac) {
					c.addressConflict(holders[ip], site.External, ip, mac)
				}
			}
		}
	}
}

// isAnsweringNode reports whether the holder of an address is a floating IP, and a MAC is that of a node which may
// answer for it. Its VM may have migrated during the check.
func (c *checker) isAnsweringNode(holder model.Ref, mac model.MAC) bool {
	answersIn := func(db state.Snapshot) bool {
		f := db.FloatingIP(holder.Key)
		return f != nil && slices.ContainsFunc(handlers.FloatingSites(db.View, f), func(s handlers.Site) bool { return s.ExternalMAC == mac })
	}
	return holder.Kind == model.KindFloatingIP && (answersIn(c.DB) || c.Engine.HasPlannedFor(answersIn))
}

// addressConflict reports that another MAC responds for an object's address.
func (c *checker) addressConflict(holder model.Ref, network string, ip netip.Addr, mac model.MAC) {
	for n := range c.DB.Nodes() {
		if n.IsGateway() && handlers.ExternalMAC(c.DB.View, n) == mac && diagnosis.IsUnreachable(c.DB, n) {
			c.addFor(problem, "address", holder, fmt.Sprintf("gateway %s is not connected, and still serves address %s by its old rules", n.Hostname, ip),
				"restore that node's connection to the servers, or shut it down")
			return
		}
	}
	c.addFor(problem, "address", holder, fmt.Sprintf("the host with MAC %s in network %s also has address %s", mac, network, ip),
		"give one of them another address, and keep that host's address out of the network's ipPool")
}

func sendFrom(uplink *model.SwitchPort, frame []byte) tap.Probe {
	return tap.Probe{Switch: uplink.DPID, Actions: []flow.Action{flow.Output{Port: flow.NumberedPort(uplink.Number)}}, Frame: frame}
}

// returnPaths tests the upstream router's route for each routed prefix, with a ping from the prefix and a packet to it.
// A firewall may drop either, so a route is missing only if neither comes back while a ping from the router's own address does.
func (c *checker) returnPaths(x *tap.Experiment, r *model.Router, uplink *model.SwitchPort, upstream6 map[nextHop]model.MAC) (out []evaluation) {
	witnesses := map[netip.Addr]int{}
	for _, route := range append(decide.UpstreamRoutes(c.DB.View, r), c.floatingPoolRoutes(r)...) {
		inside := route.Destination.Addr()
		if !route.Destination.IsSingleIP() {
			inside = inside.Next()
		}
		site := handlers.SiteOf(c.DB.In(model.FamilyOf(inside)), r.Name)
		if inside.Is6() {
			site.PeerMAC = upstream6[nextHopOf(site)]
		}
		if site.PeerMAC.IsZero() || !site.PeerIP.IsValid() || !site.SNATIP.IsValid() {
			continue
		}
		if _, sent := witnesses[site.SNATIP]; !sent {
			witnesses[site.SNATIP] = c.ping(x, site, uplink, site.SNATIP, site.PeerIP)
		}
		witness := witnesses[site.SNATIP]
		response, returned := c.ping(x, site, uplink, inside, site.PeerIP), c.ping(x, site, uplink, site.SNATIP, inside)
		out = append(out, func(seen tap.Seen) {
			if len(seen[witness]) > 0 && len(seen[response])+len(seen[returned]) == 0 {
				c.addFor(problem, "route", model.RefOf(r), fmt.Sprintf("upstream router %s sends nothing for %s back to the router", site.PeerIP, route.Destination),
					c.routeRemedy(site.External, route))
			}
		})
	}
	return out
}

// routeRemedy says how the upstream router of an external network gets a route.
func (c *checker) routeRemedy(network string, route model.Route) string {
	if slices.ContainsFunc(c.BGPPeerings, func(p model.BGPPeering) bool { return p.Networks.Contains(network) }) {
		return fmt.Sprintf("check that the BGP peers are up, and that their import policy accepts the route %s via %s", route.Destination, route.Nexthop)
	}
	return fmt.Sprintf("on the upstream router, add the route %s via %s", route.Destination, route.Nexthop)
}

// floatingPoolRoutes returns the routes to a router's floating IPs from a floatingPool. Other floating IPs outside the
// external network's prefix may be in a second subnet of that link, and need none.
func (c *checker) floatingPoolRoutes(r *model.Router) (routes []model.Route) {
	if !c.DB.Network(handlers.SiteOf(c.DB.View, r.Name).External).HasFloatingPool() {
		return nil
	}
	db := c.DB.CacheFacts()
	for f := range db.FloatingIPsByRouter(r.Name) {
		if route, _ := handlers.FloatingIPRoute(db, f); route.Destination.IsValid() {
			routes = append(routes, route)
		}
	}
	return dedup.List(routes)
}

// ping sends an echo request through a router's upstream router. It returns the index of the tap for that router's
// response or, if the request is for another machine, for the request itself.
func (c *checker) ping(x *tap.Experiment, site handlers.Site, uplink *model.SwitchPort, from, to netip.Addr) int {
	p := trace.Ping(model.FamilyOf(from))
	p.EthSrc, p.EthDst, p.VLAN, p.Src, p.Dst = site.ExternalMAC, site.PeerMAC, site.ExternalTag, from, to
	frame, _ := tap.Frame(p, nil) // it fails only for addresses of two families
	x.Probes = append(x.Probes, sendFrom(uplink, frame))
	if to == site.PeerIP {
		p = p.Answer()
		p.EthSrc, p.EthDst, p.VLAN = site.PeerMAC, site.ExternalMAC, site.ExternalTag
	}
	t := flow.Rule{Switch: uplink.DPID, Match: flow.Match{
		InPort: flow.NumberedPort(uplink.Number), VLAN: matchVLAN(p.VLAN), EthType: p.EthType(), IPProto: p.Protocol,
		ICMPType: flow.Uint8(p.ICMPType), IPSrc: flow.Host(p.Src), IPDst: flow.Host(p.Dst),
	}}
	if to == site.PeerIP { // VMs may wait for such responses too
		t = c.passingTap(uplink, t.Match, p)
	}
	x.Taps = append(x.Taps, t)
	return len(x.Taps) - 1
}

func matchVLAN(tag uint16) flow.VLAN {
	if tag == 0 {
		return flow.NoVLAN
	}
	return flow.VLANID(tag)
}
