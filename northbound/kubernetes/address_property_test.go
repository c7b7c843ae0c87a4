package kubernetes

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"

	"kvnet/cluster/store"
	"kvnet/internal/test/testseed"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/diagnosis"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// REST clients, ONOS-style objects and two teams compete for a dozen addresses. The leader's workers and the
// clients write at the same time.
func TestNoAddressEverHasTwoHolders(t *testing.T) {
	runs, rounds := uint64(12), 60
	if testing.Short() {
		runs = 2
	}
	seed, seen := testseed.Get(t), map[string]bool{}
	for run := range runs {
		t.Run(fmt.Sprint(run), func(t *testing.T) {
			l := newAddressLab(t, rand.New(rand.NewPCG(seed, run)), seen)
			for range rounds {
				var clients []func()
				for range 4 {
					l.changeKubernetes()
				}
				for range 2 {
					clients = append(clients, l.restClient())
				}
				l.settleAtOnce(clients)
				if l.random.IntN(6) == 0 {
					l.storeDuplicate()
				}
			}
		})
	}
	for _, want := range []string{
		"port of REST", "router of REST", "floating-ip of REST", "loadbalancer of REST", "port of VirtualMachineInstance", "allowed address",
		"router of Router.kvnet.io", "floating-ip of FloatingIP.kvnet.io", "floating-ip of FloatingIP",
		"a refusal", "a duplicate of REST", "reuse",
	} {
		if !seen[want] {
			t.Errorf("the runs had no %s, only %v", want, seen)
		}
	}
}

// addressLab makes random changes, and checks the store without the address index.
type addressLab struct {
	*teamLab
	random *rand.Rand
	// wires are the physical networks and VLANs, by network. Any other network is a tunnel.
	wires map[string]string
	// duplicates are the pairs of uses that a REST client has stored on purpose.
	duplicates map[[2]string]bool
	seen       map[string]bool
	history    []string
}

func newAddressLab(t *testing.T, random *rand.Rand, seen map[string]bool) *addressLab {
	provider := func(name string) string { return team.Ref{Kind: team.KindProviderNetwork, Name: name}.ID() }
	l := &addressLab{teamLab: newTeamLab(t), random: random, duplicates: map[[2]string]bool{}, seen: seen, wires: map[string]string{
		outsideID: "outside", provider("direct"): "outside", "flat": "outside", "rest": "outside", provider("tagged"): "outside.7", "dmz": "dmz",
	}}
	l.byREST(&model.Node{Hostname: "w1", Type: model.NodeWorker, IntegrationBridge: "of:00000000000000a1",
		PhysIntfs: []model.PhysicalIntf{{Network: "outside"}, {Network: "dmz"}}})
	for _, n := range []struct{ id, physical string }{{"rest", "outside"}, {"dmz", ""}} {
		l.byREST(&model.Network{ID: n.id, Name: n.id, Type: model.NetworkFLAT, PhysicalNetwork: n.physical, MTU: 1500, CIDR: "203.0.113.0/24",
			GatewayIP: external(1), IPPool: model.IPPool{Start: external(104), End: external(111)}})
	}
	l.apply("", providerYAML("outside", "outside", 100, 107, "external: true"), providerYAML("direct", "outside", 102, 111, ""))
	l.apply("blue", flatYAML("flat", 100, 111))
	for _, namespace := range []string{"blue", "red"} {
		l.apply(namespace, teamYAML(team.KindNetwork, "app", "{cidr: 10.1.0.0/29}"),
			teamYAML(team.KindRouter, "edge", "{networks: [app], external: outside}"))
	}
	l.writer.store = engine.Store // which does not count writes, and is safe for concurrent use
	return l
}

func external(host int) netip.Addr { return netip.AddrFrom4([4]byte{203, 0, 113, byte(host)}) }

func (l *addressLab) pick(list ...string) string { return list[l.random.IntN(len(list))] }

func (l *addressLab) address() netip.Addr { return external(100 + l.random.IntN(12)) }

// changeKubernetes writes, deletes or recreates an object.
func (l *addressLab) changeKubernetes() {
	namespace, n, ip := l.pick("blue", "red"), l.random.IntN(4), l.address()
	var text string
	switch l.random.IntN(12) {
	case 0:
		namespace, text = "", l.pick(providerYAML("direct", "outside", 102, 111, ""), providerYAML("tagged", "outside", 100, 103, "vlan: 7"))
	case 1:
		namespace, text = "blue", flatYAML("flat", 100, 111)
	case 2:
		text = teamYAML(team.KindNetwork, "app", l.pick("{cidr: 10.1.0.0/29}", "{cidr: 10.2.0.0/29}"))
	case 3:
		text = teamYAML(team.KindRouter, "edge", "{networks: [app], external: outside}")
	case 4, 5:
		text = teamYAML(team.KindFloatingIP, fmt.Sprint("f", n%2),
			fmt.Sprintf("{vm: vm%d, %s}", n, l.pick("", fmt.Sprint("externalAddress: ", ip))))
	case 6:
		text = serviceYAML("web", "", "selector: {app: web}, ports: [{port: 80}], "+l.pick("", fmt.Sprint("loadBalancerIP: ", ip)))
	case 7:
		namespace, text = "", floatingIPYAML(fmt.Sprint("onos", n%2), l.pick("rest", outsideID, "dmz"), ip)
	default:
		network := l.pick("app", "app", "direct", "direct", "tagged", "blue/flat", "blue/flat", "rest")
		if network == "app" {
			ip = netip.AddrFrom4([4]byte{10, 1, 0, byte(2 + n)})
		}
		asks := l.pick("", "", asksFor(ip), fmt.Sprintf(`"allowedAddresses":["%s"]`, ip))
		text = vmYAML(fmt.Sprint("vm", n), network, len(namespace)*4+n, asks)
		text = strings.Replace(text, `"network":"blue/flat"`, `"network":"flat"`, 1)
	}
	o, action := manifestIn(l.t, namespace, text)[0], l.pick("apply", "apply", "apply", "recreate", "delete", "delete")
	l.history = append(l.history, fmt.Sprint(action, " in ", namespace, ": ", text))
	if action != "apply" {
		l.unset(l.latest().At(o.Kind, o.Path()))
	}
	if action != "delete" {
		l.set(o)
	}
}

// restObject returns an object of a random kind that has an address, or asks for one.
func (l *addressLab) restObject(n byte, ip netip.Addr) model.Object {
	name, network := fmt.Sprint("rest", n), l.pick("rest", "rest", "dmz", outsideID)
	return []model.Object{
		&model.Port{MAC: model.MAC{6, n}, VMName: name, NetworkID: network, IP: ip, IPGiven: !ip.IsValid()},
		&model.Router{Name: name, External: &model.External{NetworkID: network, IPText: ip.String()}, Peer: &model.PeerRouter{IP: external(1)}},
		&model.FloatingIP{ID: name, NetworkName: network, FloatingIP: ip},
		&model.LoadBalancer{Name: name, NetworkID: network, VIP: ip},
	}[l.random.IntN(4)]
}

// restClient returns a client that deletes an object, or creates it with an allocated address.
func (l *addressLab) restClient() func() {
	o, deletes := l.restObject(byte(l.random.IntN(2)), netip.Addr{}), l.random.IntN(2) == 0
	l.history = append(l.history, fmt.Sprintf("REST, delete %t: %+v", deletes, o))
	return func() {
		var err error
		switch ctx := l.t.Context(); {
		case deletes:
			_, err = engine.Delete(ctx, o.Kind(), o.Key())
		case o.Kind() == model.KindPort:
			_, err = engine.Create(ctx, o)
		default:
			_, _, err = engine.PutAllocating(ctx, store.Write{New: o})
		}
		full := errors.As(err, new(*store.AllocationError)) || errors.As(err, new(*store.NoAddressError))
		if err != nil && !full && !errors.Is(err, store.ErrNotFound) &&
			!errors.Is(err, store.ErrExists) && !errors.Is(err, store.ErrUnavailable) {
			l.t.Errorf("%+v: %v", o, err)
		}
	}
}

// storeDuplicate writes a fixed address, as REST may. If it is taken, the holder keeps it and the new object
// gets a warning.
func (l *addressLab) storeDuplicate() {
	for _, kind := range model.WantedKinds {
		if o := l.db.Snapshot().Get(kind, "rest9"); o != nil {
			l.deleteByREST(o)
		}
	}
	if p := l.db.Snapshot().Port(model.MAC{6, 9}); p != nil {
		l.deleteByREST(p)
	}
	l.settleAtOnce(nil)
	o := l.restObject(9, l.address())
	l.history = append(l.history, fmt.Sprintf("REST: %+v", o))
	before := l.uses(l.db.Snapshot())
	l.byREST(o)
	db := l.db.Snapshot()
	uses := l.uses(db)
	mine := uses[slices.IndexFunc(uses, func(u addressUse) bool { return u.object.Kind() == o.Kind() && u.object.Key() == o.Key() })]
	before = slices.DeleteFunc(before, func(u addressUse) bool { return !u.collides(mine) })
	for _, u := range before {
		l.duplicates[[2]string{mine.name, u.name}], l.seen["a duplicate of REST"] = true, true
		// Within a network, routers, floating IPs and VIPs have warnings of their own, for the objects that are in use.
		if warnings := fmt.Sprint(diagnosis.Warnings(db, mine.object)); u.network != mine.network && !strings.Contains(warnings, " older ") {
			l.fail("%s has the warnings %s beside %s", mine.name, warnings, u.name)
		}
	}
	l.settleAtOnce(nil)
	after := l.uses(l.db.Snapshot())
	for _, u := range before {
		if !slices.ContainsFunc(after, func(x addressUse) bool { return x.name == u.name }) {
			l.fail("%s is lost to the younger %s", u.name, mine.name)
		}
	}
}

func (l *addressLab) deleteByREST(o model.Object) {
	if _, err := engine.Delete(l.t.Context(), o.Kind(), o.Key()); err != nil {
		l.t.Fatal(err)
	}
}

// settleAtOnce reconciles all queued subjects at once, beside some clients, and checks the store. It repeats
// that, and retries what has failed, until nothing is written.
func (l *addressLab) settleAtOnce(clients []func()) {
	retried := int64(-1)
	for range 200 {
		db := l.synced()
		l.takeChanges()
		idle := l.session.queue.Len()+len(clients) == 0
		l.check(db, idle && retried == db.Revision())
		switch {
		case idle && retried == db.Revision():
			return
		case idle:
			retried = db.Revision()
			for _, s := range l.failedSubjects() {
				l.session.add(s)
			}
		}
		l.lookAtOnce(clients)
		clients = nil
	}
	l.fail("the writes do not end")
}

func (l *addressLab) lookAtOnce(clients []func()) {
	var subjects []subject
	for range l.session.queue.Len() {
		s, _ := l.session.queue.Get()
		l.session.queue.Done(s)
		subjects = append(subjects, s)
	}
	var all sync.WaitGroup
	errs := make([]error, len(subjects))
	for i, s := range subjects {
		if s.kind != definitionKind {
			all.Go(func() { errs[i] = l.reconcile(l.t.Context(), s) })
		}
	}
	for _, client := range clients {
		all.Go(client)
	}
	all.Wait()
	for i, s := range subjects {
		if s.kind == definitionKind { // the lab's client of Kubernetes is for one goroutine
			errs[i] = l.reconcile(l.t.Context(), s)
		}
		if l.errs[s] = errs[i]; errs[i] != nil && strings.Contains(errs[i].Error(), "on the same physical network") {
			l.seen["a refusal"] = true
		}
	}
}

func (l *addressLab) synced() state.Snapshot {
	revision, err := engine.Linearizable(l.t.Context())
	if err == nil {
		err = l.db.WaitRevision(l.t.Context(), revision)
	}
	if err != nil {
		l.t.Fatal(err)
	}
	return l.db.Snapshot()
}

func (l *addressLab) fail(format string, args ...any) {
	l.t.Helper()
	l.t.Fatalf("%s\nafter:\n%s", fmt.Sprintf(format, args...), strings.Join(l.history[max(0, len(l.history)-14):], "\n"))
}

// addressUse is an address of an object.
type addressUse struct {
	name, network, wire string
	ip                  netip.Addr
	object              model.Object
	allowed             bool
}

// collides reports whether two objects have one address on a wire. An allowed address may be shared with other
// allowed addresses, and within its network.
func (u addressUse) collides(v addressUse) bool {
	shared := u.allowed && v.allowed || (u.allowed || v.allowed) && u.network == v.network
	return u.wire == v.wire && u.ip == v.ip && u.object != v.object && !shared
}

// uses lists the addresses in the networks that exist.
func (l *addressLab) uses(db state.Snapshot) (out []addressUse) {
	add := func(o model.Object, network string, ip netip.Addr, allowed bool) {
		wire, ok := l.wires[network]
		if !ok {
			wire = "tunnel " + network
		}
		if ip.IsValid() && db.Network(network) != nil {
			name := fmt.Sprintf("%s of %s %s (created at %d) in %s", ip, o.Kind(), o.Key(), o.Revisions().Created, network)
			out = append(out, addressUse{name, network, wire, ip, o, allowed})
		}
	}
	for p := range db.Ports() {
		add(p, p.NetworkID, p.IP, false)
		for _, a := range p.AllowedAddresses {
			add(p, p.NetworkID, a.Addr(), true)
			l.seen["allowed address"] = true
		}
	}
	for r := range db.Routers() {
		if r.External != nil {
			add(r, r.External.NetworkID, r.SNATIP(), false)
		}
	}
	for f := range db.FloatingIPs() {
		add(f, f.NetworkName, f.FloatingIP, false)
	}
	for b := range db.LoadBalancers() {
		add(b, b.NetworkID, b.VIP, false)
	}
	return out
}

// check fails if an address has two holders. settled says that the leader has nothing left to do.
func (l *addressLab) check(db state.Snapshot, settled bool) {
	uses := l.uses(db)
	for i, u := range uses {
		origin := model.OriginOf(u.object).Kind
		if origin == "" {
			origin = "REST"
		}
		l.seen[fmt.Sprint(u.object.Kind(), " of ", origin)] = true
		p, isPort := u.object.(*model.Port)
		n := db.Network(u.network)
		allocated := !isPort || p.IPGiven && !u.allowed && !l.requests(p)
		if settled && allocated && (!n.Prefix().Contains(u.ip) || u.ip == n.GatewayIP) {
			l.fail("%s is not usable in %s", u.name, n.CIDR)
		}
		for _, v := range uses[:i] {
			l.seen["reuse"] = l.seen["reuse"] || u.ip == v.ip && u.wire != v.wire && !n.Type.IsTunnel()
			returning := !settled && (outlivedNetwork(db, u) || outlivedNetwork(db, v))
			onPurpose := l.duplicates[[2]string{u.name, v.name}] || l.duplicates[[2]string{v.name, u.name}]
			if u.collides(v) && !returning && !onPurpose && !collideAsInONOS(u, v) {
				l.fail("two holders: %s, and %s", u.name, v.name)
			}
		}
	}
}

// requests reports whether the VM of a port names its address.
func (l *addressLab) requests(p *model.Port) bool {
	o := l.latest().VMOf(p)
	return o != nil && o.VM.Addresses.For(source.Entry{Network: "app"}).IP != ""
}

// outlivedNetwork reports whether a port's definition was deleted and has returned.
func outlivedNetwork(db state.Snapshot, u addressUse) bool {
	return u.network == "flat" && model.Older(u.object, db.Network(u.network))
}

// collideAsInONOS reports whether an ONOS-style floating IP names an address that an administrator has given to
// something else than a port in the same network.
func collideAsInONOS(u, v addressUse) bool {
	byAdministrator := func(x addressUse) bool { return x.object.Kind() != model.KindPort && !source.IsTeams(x.object) }
	written := model.OriginOf(u.object).Kind != "" || model.OriginOf(v.object).Kind != ""
	return u.network == v.network && written && byAdministrator(u) && byAdministrator(v)
}
