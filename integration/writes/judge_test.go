package writes

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"kvnet/handlers"
	"kvnet/handlers/all"
	"kvnet/handlers/loadbalancer"
	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

// This file finds duplicates in the rules that the handlers write for a site. It uses nothing of the store.

// duplicates describes each, and says whether it shows in the rules. One that does not is latent: it would show if an
// object got the rules that it waits for. A write may be refused for a latent one, and must be for the others.
type duplicates map[string]bool

// since returns those that an earlier site did not have.
func (d duplicates) since(before duplicates) duplicates {
	gained := maps.Clone(d)
	maps.DeleteFunc(gained, func(what string, shows bool) bool {
		showed, existed := before[what]
		return existed && (showed || !shows)
	})
	return gained
}

func (d duplicates) inRules() (out []string) {
	for what, shows := range d {
		if shows {
			out = append(out, what)
		}
	}
	slices.Sort(out)
	return out
}

func (d duplicates) add(shows bool, format string, args ...any) {
	what := fmt.Sprintf(format, args...)
	d[what] = d[what] || shows
}

// judge remembers its results, because computing rules takes most of the test's time.
type judge struct {
	tb      testing.TB
	results map[[sha256.Size]byte]duplicates
}

func (j judge) duplicatesOf(s site) duplicates {
	sum := sha256.Sum256([]byte(s.String()))
	if j.results[sum] == nil {
		j.results[sum] = duplicatesIn(deploy(j.tb, s))
	}
	return j.results[sum]
}

func duplicatesIn(db state.View) duplicates {
	found := duplicates{}
	responders := newResponders(db)
	type place struct {
		sw  model.DPID
		key flow.Key
	}
	type claim struct {
		owner   flow.Owner
		actions []flow.Action
	}
	claims := map[place]claim{}
	desired.Compute(db, func(owner flow.Owner, set flow.Set) {
		for _, p := range set.Problems {
			if p.Code == model.CodeTaken {
				found.add(true, "%s of %s is taken", p.Field, p.Cause)
			}
		}
		for _, r := range set.Rules {
			responders.addRule(owner, r)
			at := place{r.Switch, r.Key()}
			if first, ok := claims[at]; ok && !reflect.DeepEqual(first.actions, r.Actions) && !isClause(r) {
				found.add(true, "%s and %s have conflicting rules", min(first.owner, owner), max(first.owner, owner))
			}
			claims[at] = claim{owner, r.Actions}
		}
	}, all.Handlers()...)
	responders.addLatent()
	responders.findDuplicates(found)
	addLostValues(db, found)
	addLatentValues(db, found)
	return found
}

// isClause reports whether a rule's actions are added to those of other owners.
func isClause(r flow.Rule) bool {
	return slices.ContainsFunc(r.Actions, func(a flow.Action) bool { _, is := a.(flow.Conjunction); return is })
}

// addLostValues adds what handlers leave out of the rules without a problem.
func addLostValues(db state.View, found duplicates) {
	for p := range db.Ports() {
		for _, mac := range p.AllowedMACs {
			if why := handlers.WhyNotAllowed(db, p, mac); why != "" {
				found.add(true, "the allowed MAC %s of port %s %s", mac, p.MAC, why)
			}
		}
	}
	for lb := range db.LoadBalancers() {
		for _, o := range loadbalancer.Overlaps(db, lb.Name) {
			found.add(true, "%s and %s have ports of %s", o.Winner, o.Loser, o.VIP)
		}
	}
}

// addLatentValues adds the pairs of objects that name one value which is no address.
func addLatentValues(db state.View, found duplicates) {
	holders := map[string][]string{}
	hold := func(o model.Object, value ...any) {
		what := fmt.Sprintln(value...)
		for _, other := range holders[what] {
			found.add(false, "%s and %s name %s", other, model.RefOf(o), what)
		}
		holders[what] = append(holders[what], model.RefOf(o).String())
	}
	for _, kind := range []model.Kind{model.KindNetwork, model.KindRouter} {
		for o := range db.Objects(kind) {
			if e := model.EVPNOf(o); e.HasVNI() {
				hold(o, "VNI", e.VNI)
			}
		}
	}
	for r := range db.Routers() {
		hold(r, "MAC", r.MAC) // the younger one has a substitute
		for _, network := range r.Internal {
			hold(r, "network", network)
		}
	}
	for f := range db.FloatingIPs() {
		if f.VMName != nil && f.FixedIP.IsValid() {
			hold(f, "fixed IP", f.RouterName, f.FixedIP)
		}
	}
	for lb := range db.LoadBalancers() { // one without members has no rules
		for _, address := range sharedAddressesOf(db, lb) {
			for _, rule := range lb.Rules {
				for port := *rule.PortRangeMin; port <= *rule.PortRangeMax; port++ {
					hold(lb, rule.Protocol, "port", port, "of", address)
				}
			}
		}
	}
}

// sharedAddressesOf returns the shared floating IPs of a load balancer, each with its router.
func sharedAddressesOf(db state.View, lb *model.LoadBalancer) (addresses []string) {
	for f := range db.FloatingIPs() {
		if r := db.Router(f.RouterName); r != nil && f.ShareAddress && f.FixedIP == lb.VIP && slices.Contains(r.Internal, lb.NetworkID) {
			addresses = append(addresses, fmt.Sprint(f.FloatingIP, " at ", r.Name))
		}
	}
	return dedup.List(addresses)
}

var (
	upstreamMAC = model.MAC{2, 0xff, 0, 0, 0, 1}
	gatewayMAC  = model.MAC{2, 0xff, 0, 0, 0, 2}
)

// deploy returns the state of a site that runs on one gateway and one worker, with all that a leader decides.
func deploy(t testing.TB, s site) state.View {
	uplinks := []model.PhysicalIntf{{Network: "lan", Intf: "eth1"}, {Network: "dmz", Intf: "eth2"}}
	node := func(kind model.NodeType, name string, n byte) *model.Node {
		return &model.Node{
			Hostname: name, Type: kind, DataIP: netip.AddrFrom4([4]byte{192, 0, 2, n}), PhysIntfs: uplinks,
			IntegrationBridge: model.DeviceID(model.DPID(0xa0 + n).String()), TunnelBridge: model.DeviceID(model.DPID(0xb0 + n).String()),
		}
	}
	gateway, worker := node(model.NodeGateway, "gateway", 1), node(model.NodeWorker, "worker", 2)
	gateway.GatewayBridgeName = new("lan")
	var objects []model.Object
	add := func(o model.Object) (life int64) {
		life = int64(len(objects) + 1)
		*o.Revisions() = model.Meta{Created: life, Modified: life}
		objects = append(objects, o)
		return life
	}
	add(&model.Policy{SecurityGroups: model.SecurityGroupsOn, Guard: true, FloatingIPsByAge: true})
	add(&model.NodeStatus{Hostname: gateway.Hostname, Life: add(gateway), State: model.NodeComplete, ExternalMAC: gatewayMAC})
	add(&model.NodeStatus{Hostname: worker.Hostname, Life: add(worker), State: model.NodeComplete})
	for i, o := range s.sorted() {
		o = clone(o)
		model.SetOrigin(o, model.Origin{})
		switch life := add(o); o := o.(type) {
		case *model.Network:
			add(&model.NetworkStatus{ID: o.ID, Life: life, Zone: uint16(1 + i)})
		case *model.Router:
			add(&model.RouterStatus{
				Name: o.Name, Life: life, Gateway: gateway.Hostname, Zone: uint16(1 + i), PeerIP: cmp.Or(o.Peer, &model.PeerRouter{}).IP, PeerMAC: upstreamMAC,
			})
		case *model.LoadBalancer:
			add(&model.LoadBalancerStatus{Name: o.Name, Life: life, GroupID: flow.GroupIDMin + uint32(1+i), RankedByAge: true})
		case *model.Port:
			o.DeviceID = worker.IntegrationBridge
		}
	}
	db := state.New()
	must(t, db.Replace(int64(len(objects)), objects))
	return db.Snapshot().View
}

// clone returns a shallow copy.
func clone[T model.Object](o T) T {
	copied := reflect.New(reflect.TypeOf(o).Elem())
	copied.Elem().Set(reflect.ValueOf(o).Elem())
	return copied.Interface().(T)
}

// role says as what an object answers ARP or neighbour solicitations for an address.
type role string

const (
	ownAddress     role = "its address"
	virtualAddress role = "a virtual address"
	gatewayAddress role = "a gateway"
	// nextHop is a host that kvnet does not manage, or a VM. The object only sends packets to it.
	nextHop role = "a next hop"
)

type responder struct {
	object  model.Object
	network *model.Network
	role    role
}

type wireAddress struct {
	wire string
	ip   netip.Addr
}

// responders has who answers for each address, and whether the rules say so.
type responders struct {
	db     state.View
	owners []objectOwners
	at     map[wireAddress]map[responder]bool
}

type objectOwners struct {
	object model.Object
	has    func(flow.Owner) bool
}

func newResponders(db state.View) *responders {
	r := &responders{db: db, at: map[wireAddress]map[responder]bool{}}
	// An owner of a floating IP may be named after a load balancer too, and that of a port after a router.
	for _, kind := range []model.Kind{model.KindFloatingIP, model.KindPort, model.KindLoadBalancer, model.KindRouter} {
		for o := range db.Objects(kind) {
			r.owners = append(r.owners, objectOwners{o, all.OwnersOf(kind, o.Key())})
		}
	}
	return r
}

func wireOf(n *model.Network) string {
	if n.Type.IsTunnel() {
		return n.ID
	}
	return fmt.Sprint(n.PhysicalNetwork, " VLAN ", n.VLAN())
}

func (r *responders) add(o model.Object, network string, as role, ip netip.Addr, inRules bool) {
	n := r.db.Network(network)
	if n == nil || !ip.IsValid() || ip.IsUnspecified() || ip.IsLinkLocalUnicast() {
		return
	}
	at := wireAddress{wireOf(n), ip}
	if r.at[at] == nil {
		r.at[at] = map[responder]bool{}
	}
	who := responder{o, n, as}
	r.at[at][who] = r.at[at][who] || inRules
}

const neighbourAdvertisement = 136

// answeredBy returns the address for which a rule responds, or for which it lets a VM respond, and that of a next hop which it learns.
func answeredBy(owner flow.Owner, rule flow.Rule) (ip, hop netip.Addr) {
	m := rule.Match
	responds := slices.ContainsFunc(rule.Actions, func(a flow.Action) bool {
		return a == flow.Action(flow.SetUint{Field: flow.FieldARPOp, Value: uint64(flow.ARPReply)}) || a == flow.Action(flow.Resubmit{Table: flow.TableAdvertise})
	})
	fromVM := strings.HasPrefix(string(owner), "guard/port/") && m.Metadata != flow.Masked64{}
	switch {
	case responds && m.ARPTPA.IsSingleIP():
		return m.ARPTPA.Addr(), hop
	case fromVM && m.ARPSPA.IsSingleIP():
		return m.ARPSPA.Addr(), hop
	case m.NDTarget.IsSingleIP() && (responds || fromVM && m.ICMPType.Value == neighbourAdvertisement):
		return m.NDTarget.Addr(), hop
	case strings.HasPrefix(string(owner), "routerarp/") && m.ARPSPA.IsSingleIP():
		return ip, m.ARPSPA.Addr()
	}
	return ip, hop
}

func (r *responders) addRule(owner flow.Owner, rule flow.Rule) {
	ip, hop := answeredBy(owner, rule)
	if !ip.IsValid() && !hop.IsValid() || ip == model.ClusterIngressSource {
		return
	}
	i := slices.IndexFunc(r.owners, func(o objectOwners) bool { return o.has(owner) })
	if i < 0 {
		return
	}
	switch o := r.owners[i].object.(type) {
	case *model.Port:
		if slices.Contains(o.AllowedAddresses, netip.PrefixFrom(ip, ip.BitLen())) && ip != o.IP {
			r.add(o, o.NetworkID, virtualAddress, ip, true)
		} else {
			r.add(o, o.NetworkID, ownAddress, ip, true)
		}
	case *model.FloatingIP:
		r.add(o, externalOf(r.db.Router(o.RouterName)), ownAddress, ip, true)
	case *model.LoadBalancer:
		r.add(o, o.NetworkID, ownAddress, ip, true)
	case *model.Router:
		r.add(o, externalOf(o), nextHop, hop, true)
		if !strings.HasPrefix(string(owner), "network/") {
			r.add(o, externalOf(o), ownAddress, ip, true)
			return
		}
		for _, id := range o.Internal {
			if n := r.db.Network(id); n != nil && (ip == n.GatewayIP || ip == n.Gateway6()) {
				r.add(o, id, gatewayAddress, ip, true)
			}
		}
	}
}

func externalOf(r *model.Router) string {
	if r == nil || r.External == nil {
		return ""
	}
	return r.External.NetworkID
}

// addLatent adds each address that an object names, whether it has rules or not.
func (r *responders) addLatent() {
	add := func(o model.Object, network string, as role, addresses ...netip.Addr) {
		for _, ip := range addresses {
			r.add(o, network, as, ip, false)
		}
	}
	for n := range r.db.Networks() {
		add(n, n.ID, nextHop, n.GatewayIP, n.Gateway6())
	}
	for p := range r.db.Ports() {
		add(p, p.NetworkID, ownAddress, p.IP, p.IP6, r.db.Addressing6(p.NetworkID).OfPort(p))
		for _, allowed := range p.AllowedAddresses {
			add(p, p.NetworkID, virtualAddress, allowed.Addr())
		}
	}
	for lb := range r.db.LoadBalancers() {
		add(lb, lb.NetworkID, ownAddress, lb.VIP, lb.VIP6, r.db.Addressing6(lb.NetworkID).OfLoadBalancer(lb))
	}
	for router := range r.db.Routers() {
		if e := router.External; e != nil {
			add(router, e.NetworkID, ownAddress, router.SNATIP(), e.IP6, r.db.Addressing6(e.NetworkID).OfRouter(router))
		}
		for _, id := range router.Internal {
			if n := r.db.Network(id); n != nil {
				add(router, id, gatewayAddress, n.GatewayIP, n.Gateway6())
			}
		}
	}
	for f := range r.db.FloatingIPs() {
		add(f, f.NetworkName, ownAddress, f.FloatingIP)
		add(f, externalOf(r.db.Router(f.RouterName)), ownAddress, f.FloatingIP)
	}
}

func (r *responders) findDuplicates(found duplicates) {
	for at, all := range r.at {
		for a, aInRules := range all {
			for b, bInRules := range all {
				if a.String() < b.String() && !a.mayShareWith(b) && !b.mayShareWith(a) {
					found.add(aInRules && bInRules, "%s and %s answer for %s on %s", a, b, at.ip, at.wire)
				}
			}
		}
	}
}

func (a responder) String() string {
	return fmt.Sprintf("%s (%s in %s)", model.RefOf(a.object), a.role, a.network.ID)
}

// mayShareWith lists the uses of one address that the manual allows.
func (a responder) mayShareWith(b responder) bool {
	port, otherIsPort := b.object.(*model.Port)
	_, otherIsBalancer := b.object.(*model.LoadBalancer)
	switch a.role {
	case nextHop:
		isTeamsVM := otherIsPort && ownerOf(port) == "" // which may not be the gateway of a network that it does not own
		return b.role == nextHop || otherIsPort && !isTeamsVM || b.role == gatewayAddress && a.object == model.Object(b.network)
	case virtualAddress:
		return a.network == b.network
	}
	switch o := a.object.(type) {
	case *model.FloatingIP:
		if _, otherIsRouter := b.object.(*model.Router); otherIsRouter && strings.HasSuffix(o.ID, ":service") { // a deployed object has no origin
			return false // only the key "router" shares a Router's address, and no Service here has that
		}
		return a.object == b.object || b.role == ownAddress && o.SharesWith(b.object)
	case *model.LoadBalancer:
		return otherIsBalancer && a.network == b.network
	}
	return false
}
