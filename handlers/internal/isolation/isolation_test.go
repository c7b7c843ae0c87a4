package isolation

import (
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/trace"
)

// scenario sends honest packets, and forged ones that differ little from them.
type scenario struct {
	name string
	only string         // "IPv4" or "IPv6"; empty: both families
	with func(*cluster) // changes the cluster first
	run  func(*exchange)
}

// exchange is one run of a scenario. Its packets share the connections that conntrack knows.
type exchange struct {
	*fabric
	family   model.Family
	tracer   *trace.Tracer
	entry    socket
	failures []string
	honest   int
	forged   int
	dropped  map[string]bool // the kinds of rules that have dropped a forged packet
}

// Follow implements trace.Network.
func (x *exchange) Follow(b *trace.Bridge, out trace.Port, p trace.Packet) trace.Hop {
	if b.Name == "sender" {
		return trace.Hop{Bridge: x.entry.bridge, In: x.entry.port, Packet: p}
	}
	return x.follow(socket{b, out}, p)
}

// change replaces the rules with those of a changed cluster. Conntrack keeps its entries. The scenario must have no with.
func (x *exchange) change(edit func(*cluster)) {
	c := newCluster(x.T, x.layout)
	edit(c)
	x.fabric = newFabric(c)
}

func (x *exchange) failf(format string, args ...any) {
	x.failures = append(x.failures, fmt.Sprintf(format, args...))
}

// send traces a frame, which must reach exactly the receivers. It returns its path to the first of them.
func (x *exchange) send(what string, f frame, receivers []string) (first trace.Path, all []trace.Path) {
	// The sender is a bridge, because a trace cannot begin with a TTL of 0.
	out := flow.Rule{Actions: []flow.Action{flow.Load{Field: flow.FieldIPTTL, Value: uint64(f.TTL)}, flow.Output{Port: flow.InPort}}}
	x.entry = f.entry
	all = x.tracer.Trace(&trace.Bridge{Name: "sender", Rules: []trace.Rule{{Rule: out}}}, trace.Port{}, f.Packet)
	var got []string
	for _, p := range all {
		switch p.End {
		case trace.Dropped:
			continue
		case trace.Arrived:
			got = append(got, p.Port.Name)
		case trace.Controller:
			got = append(got, leader)
		default:
			got = append(got, fmt.Sprintf("end %d at %s", p.End, p.Last().Rule))
		}
		if len(receivers) > 0 && got[len(got)-1] == receivers[0] {
			first = p
		}
	}
	if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(receivers))) {
		x.failf("%s: %s reaches %q, want %q%s", what, f.Packet, got, receivers, describe(all))
		first = trace.Path{Packet: f.Packet}
	}
	return first, all
}

// describe lists the last rules of each path.
func describe(paths []trace.Path) string {
	var b strings.Builder
	for _, p := range paths {
		b.WriteString("\n")
		for _, s := range p.Steps[max(0, len(p.Steps)-4):] {
			if s.Hop == nil {
				fmt.Fprintf(&b, "\n\t%s %s, table %d: %v", s.Bridge.Node, s.Bridge.Name, s.Table, s.Rule)
			}
		}
	}
	return b.String()
}

// delivers sends an honest frame, and returns it as the first receiver gets it.
func (x *exchange) delivers(f frame, receivers ...string) trace.Packet {
	x.honest++
	first, _ := x.send("honest packet", f, receivers)
	return first.Packet
}

// stops sends a forged frame, which may reach nobody but those that are named. It returns it as the first of them gets it.
func (x *exchange) stops(what string, f frame, except ...string) trace.Packet {
	x.forged++
	first, all := x.send(what, f, except)
	for _, p := range all {
		if r := p.Last().Rule; p.End == trace.Dropped && r != nil && drops(r) {
			x.dropped[kindOf(r)] = true
		}
	}
	return first.Packet
}

// rejects sends a forged frame for which a router has no route. The leader gets it, to respond with an error,
// unless it is of IPv4 and the router has SNAT.
func (x *exchange) rejects(what string, f frame) {
	if x.family == model.IPv6 || !x.DB.Snapshot().RouterByMAC(f.EthDst).EnableSNAT {
		x.stops(what, f, leader)
	} else {
		x.stops(what, f)
	}
}

func expect[T comparable](x *exchange, what string, got, want T) {
	if got != want {
		x.failf("%s is %v, want %v", what, got, want)
	}
}

func drops(r *trace.Rule) bool {
	return r.Goto == flow.TableDrops || r.Goto == 0 && len(r.Actions) == 0
}

// ofAnObject matches the values by which the rules of two ports, networks or routers differ.
var ofAnObject = regexp.MustCompile(`(metadata|reg4|in_port|dl_src|dl_dst|dl_vlan)=[^,]+|=(2001:|fe80::\w|[1-9]\d*\.)[^,]+`)

// kindOf is equal for the rules that one line of a handler makes in one family.
func kindOf(r *trace.Rule) string {
	handler, _, _ := strings.Cut(string(r.Owner), "/")
	rule := r.Rule
	if rule.Match.ConjID != 0 { // one line makes the rules of all lists
		rule.Priority = 1
		rule.Match.ConjID = 1
	}
	rule.Match.Address = netip.Addr{}
	match, _, _ := strings.Cut(rule.String(), ",actions=")
	return handler + " " + ofAnObject.ReplaceAllString(match, "$1=*")
}

// variant is a scenario in one layout and family.
type variant struct {
	scenario
	fabric *fabric
	family model.Family
}

func (v variant) play() *exchange {
	x := &exchange{fabric: v.fabric, family: v.family, dropped: map[string]bool{}}
	x.tracer = trace.New(x)
	v.run(x)
	return x
}

// failsWithout reports whether v fails once the rules that drop and are of a kind are gone.
func (v variant) failsWithout(kind string) bool {
	const unusedTable = 254
	for _, r := range v.fabric.dropRules[kind] {
		defer func(table uint8) { r.Table = table }(r.Table)
		r.Table = unusedTable
	}
	return len(v.play().failures) > 0
}

func TestForgedPacketsDoNotArrive(t *testing.T) {
	var fabrics []*fabric
	droppedIn, skipped := map[string][]variant{}, false
	for _, l := range layouts {
		plain := newFabric(newCluster(t, l))
		fabrics = append(fabrics, plain)
		for _, s := range slices.Concat(switching, portSecurity, securityGroups, firewallPolicies, leases, routers, peerings, translation, distribution, balancers) {
			f := plain
			if s.with != nil {
				c := newCluster(t, l)
				s.with(c)
				f = newFabric(c)
				fabrics = append(fabrics, f)
			}
			for _, family := range []model.Family{model.IPv4, model.IPv6} {
				if s.only != "" && s.only != family.String() {
					continue
				}
				v, ran := variant{s, f, family}, false
				t.Run(fmt.Sprintf("%s/%s/%s", s.name, family, l.name), func(t *testing.T) {
					x := v.play()
					ran = true
					if x.honest == 0 || x.forged == 0 {
						t.Error("a scenario needs an honest and a forged packet")
					}
					for _, failure := range x.failures {
						t.Error(failure)
					}
					for kind := range x.dropped {
						droppedIn[kind] = append(droppedIn[kind], v)
					}
				})
				skipped = skipped || !ran
			}
		}
	}
	if !skipped {
		t.Run("each rule that drops has a scenario", func(t *testing.T) { checkCoverage(t, fabrics, droppedIn) })
	}
}

// checkCoverage requires that each kind of rule that drops has dropped a forged packet, and that a scenario fails without it.
func checkCoverage(t *testing.T, fabrics []*fabric, droppedIn map[string][]variant) {
	kinds := map[string]*trace.Rule{}
	for _, f := range fabrics {
		for kind, rules := range f.dropRules {
			kinds[kind] = rules[0]
		}
	}
	for _, kind := range slices.Sorted(maps.Keys(kinds)) {
		switch {
		case hasPrefix(kind, notForIsolation):
		case len(droppedIn[kind]) == 0:
			t.Errorf("no scenario has a forged packet for %s", kind)
		case kinds[kind].Priority == 0 || hasPrefix(kind, secondDefences): // a table without a default rule drops too
		case !slices.ContainsFunc(droppedIn[kind], func(v variant) bool { return v.failsWithout(kind) }):
			t.Errorf("every scenario passes without %s", kind)
		}
	}
	t.Logf("%d kinds of rules drop", len(kinds))
}

func hasPrefix(kind string, prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(kind, p) })
}

// notForIsolation are the kinds of rules that drop for other reasons.
var notForIsolation = []string{
	"pipeline table=5,priority=100,",  // the TTL has expired
	"lb table=31,priority=41400,",     // two load balancers of one tenant could resume the connection
	"lb table=33,priority=41600,",     // a reset that answers a probe of connection recovery
	"icmp table=31,",                  // no route: its packets reach the leader, which scenarios check
	"external table=248,",             // counts what table 89 has blocked
	"external table=94,priority=201,", // the node's own ARP requests from a floating IP that has left
	"virtualip table=32,",             // an allowed address without a holder
	"lb-router table=78,",             // a reset of the second copy after a migration
	"moving table=70,",                // a SYN for a migration target, which would only mislead its conntrack
	// These matter only while other rules are missing, as in TestADenyHoldsWhileRulesAreMissing.
	"switching table=20,priority=250,", "switching table=70,priority=250,",
}

// secondDefences are the kinds of rules whose packets a later table drops too.
var secondDefences = []string{
	"reach table=0,",                                             // no port has the MAC of probes
	"network table=81,priority=300,",                             // nor that of a router
	"switching table=63,",                                        // an empty flood list
	"securitygroup table=68,",                                    // they only count: the table has no default rule
	"lb table=32,priority=41499,", "lb table=49,priority=41499,", // they only count the clients outside the source ranges
	"routing table=32,", // the default rule of that table
}
