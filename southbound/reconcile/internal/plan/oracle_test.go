package plan

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"kvnet/handlers/all"
	"kvnet/model"
	"kvnet/model/state"
)

const (
	oracleVMs = 40
	// At first the teams' groups admit openPort and servicePort, and not closedPort.
	openPort, closedPort, servicePort = 22, 23, 80
)

var outsideHost = netip.MustParseAddr("198.51.100.1")

// oracle checks each publication of the real handlers. A probe must arrive if all states since the published position
// allow it, and must not if all deny it. A second planner, which ends all jobs after each change, says what a state allows.
type oracle struct {
	*wiring
	reference *wiring
	probes    []probe
	allowed   map[int64][]bool // by revision, for each probe
	checked   uint64           // the number of a publication

	// The last revisions that moved the floating IP's router and its VM, and the last that left no job pending.
	failedOver, migrated, settled int64
}

// newOracle has a large and a small team on two of three workers. Some objects are added or replaced.
func newOracle(t *testing.T, more ...model.Object) *oracle {
	objects := slices.Concat(fleet(3), team("team", 1, oracleVMs, 2), team("small", 2, 4, 2))
	for _, o := range objects {
		switch o := o.(type) {
		case *model.PortStatus:
			o.Interface = o.NetworkID + "-" + o.Interface
		case *model.Network:
			o.CIDR6 = netip.MustParsePrefix("fd00::/64")
		case *model.LoadBalancer:
			o.Members = o.Members[:4]
		case *model.LoadBalancerStatus:
			o.Members = o.Members[:4]
		}
	}
	var events []state.Event
	for _, o := range slices.Concat(objects, []model.Object{group("team", 0, openPort), group("small", 0, openPort)}, more) {
		events = append(events, written(o))
	}
	db := state.New()
	if err := db.Apply(1, events); err != nil {
		t.Fatal(err)
	}
	o := &oracle{wiring: newWiring(plannerOf(t, db, all.Handlers()...)), reference: newWiring(plannerOf(t, db, all.Handlers()...))}
	o.probes = append(o.probes, newProbeFromOutside(o.snap.View, o.snap.FloatingIP("team"), servicePort))
	o.addProbes(vmMAC(2, 1), vmMAC(2, 0)) // the sender has no floating IP, so it uses SNAT
	for _, pair := range [][2]int{{0, 1}, {1, 13}, {20, 2}, {27, 39}} {
		o.addProbes(vmMAC(1, pair[0]), vmMAC(1, pair[1]))
	}
	o.allowed = map[int64][]bool{1: o.trace(o.reference)}
	o.checked = o.number
	return o
}

func vmMAC(team byte, vm int) model.MAC { return model.MAC{2, team, 4: byte(vm >> 8), 5: byte(vm)} }

func (o *oracle) addProbes(from, to model.MAC) {
	for _, family := range model.Families {
		db := o.snap.In(family)
		for _, port := range []uint16{openPort, closedPort} {
			o.probes = append(o.probes, newProbe(db, db.Port(from), to, db.Port(to).IP, port))
		}
	}
	db := o.snap.View
	p := db.Port(from)
	router := db.Router(p.NetworkID).MAC
	o.probes = append(o.probes, newProbe(db, p, router, outsideHost, openPort), newProbe(db, p, router, db.LoadBalancer(p.NetworkID+"0").VIP, servicePort))
}

func (o *oracle) trace(w *wiring) (arrived []bool) {
	for _, p := range o.probes {
		arrived = append(arrived, w.arrives(p))
	}
	return arrived
}

// write stores a change, which the planner gets with the next update.
func (o *oracle) write(e state.Event) {
	for o.reference.apply(e); o.reference.Busy(); {
		o.reference.Step()
	}
	revision := o.db.Snapshot().Revision()
	o.allowed[revision] = o.trace(o.reference)
	if e.Kind == model.KindRouterStatus && e.Key == "team" {
		o.failedOver = revision
	}
	if st, ok := e.Object.(*model.PortStatus); ok && st.MAC == vmMAC(1, 0) {
		o.migrated = revision
	}
}

// update gives the planner the stored changes, and some further steps.
func (o *oracle) update(steps int) {
	o.t.Helper()
	o.Update(o.sub.Take())
	o.check()
	for i := 0; i < steps && o.Busy(); i++ {
		o.Step()
		o.check()
	}
}

func (o *oracle) check() {
	o.t.Helper()
	at, number := o.Published()
	if number == o.checked {
		return
	}
	o.checked = number
	if at.Revision == o.Taken().Revision {
		o.settled = at.Revision
	}
	// A failover publishes a floating IP's rules with a pending migration, before the VM's next worker has its own.
	mayLose := o.failedOver > o.settled && o.migrated > at.Revision
	for i, arrived := range o.trace(o.wiring) {
		explained := mayLose && !arrived && o.probes[i].from == toOutside
		for revision := at.Revision; revision <= o.Taken().Revision; revision++ {
			explained = explained || o.allowed[revision][i] == arrived
		}
		if !explained {
			o.t.Fatalf("%s arrives: %t, unlike in each of the revisions %d to %d\n%s", o.probes[i], arrived, at.Revision, o.Taken().Revision, o.describe(o.probes[i]))
		}
	}
}

// finish ends all jobs.
func (o *oracle) finish() {
	o.t.Helper()
	o.update(10_000)
	if o.Busy() || len(o.tasks) > 0 || !slices.Equal(o.claims(), o.reference.claims()) {
		o.t.Fatalf("in the end the rules differ, or %d tasks are left", len(o.tasks))
	}
}

// edit writes objects one by one. The pace has the planner's steps after each, and repeats.
func (o *oracle) edit(pace []int, versions ...model.Object) {
	o.t.Helper()
	for i, v := range versions {
		o.write(written(v))
		o.update(pace[i%len(pace)])
	}
	o.finish()
}

func tcpIngress(first, last int32) model.SecurityGroupRule {
	return model.SecurityGroupRule{Direction: "ingress", Protocol: new("TCP"), PortRangeMin: &first, PortRangeMax: &last}
}

// vmPrefixes cover the VMs in both families. Each version has other lengths.
func vmPrefixes(version int) []netip.Prefix {
	return []netip.Prefix{netip.MustParsePrefix(fmt.Sprint("10.1.0.0/", 16+version%9)), netip.MustParsePrefix(fmt.Sprint("fd00::/", 16+version))}
}

// group admits a team's VMs from openPort to a last port, and anybody to servicePort.
func group(team string, version int, lastPort int32) *model.SecurityGroup {
	g := &model.SecurityGroup{Meta: stored, ID: team, Name: team, Rules: []model.SecurityGroupRule{tcpIngress(servicePort, servicePort)}}
	g.Origin.Namespace = team
	for i, etherType := range []string{"IPv4", "IPv6"} {
		r := tcpIngress(openPort, lastPort)
		r.EtherType = &etherType
		r.RemoteIPPrefix = vmPrefixes(version)[i]
		g.Rules = append(g.Rules, r, model.SecurityGroupRule{Direction: "egress", EtherType: &etherType})
	}
	return g
}

// denyClosedPort denies closedPort of some scattered prefixes, and perhaps of the VMs.
func denyClosedPort(name string, prefixes int, coversVMs bool) *model.FirewallPolicy {
	p := blocklist(prefixes)
	p.Name = name
	if coversVMs {
		for _, prefix := range vmPrefixes(0) {
			p.Rules = append(p.Rules, model.FirewallRule{Direction: "egress", RemoteIPPrefix: prefix})
		}
	}
	for i := range p.Rules {
		p.Rules[i].Protocol = "TCP"
		p.Rules[i].PortRangeMin = new(int32(closedPort))
		p.Rules[i].PortRangeMax = new(int32(closedPort))
	}
	return p
}

func TestTheOraclesProbesFollowTheGroups(t *testing.T) {
	o := newOracle(t)
	o.edit([]int{0}, group("team", 0, closedPort), group("small", 0, closedPort), denyClosedPort("deny", 0, true))
	for i, p := range o.probes {
		isOpen := p.syn.DstPort != closedPort
		if got := []bool{o.allowed[1][i], o.allowed[3][i], o.allowed[4][i]}; !slices.Equal(got, []bool{isOpen, true, isOpen}) {
			t.Errorf("%s arrives at first, with open groups, and with a Deny: %t", p, got)
		}
	}
}
