package plan

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	"kvnet/internal/test/testseed"
	"kvnet/model"
	"kvnet/model/state"
)

var histories = flag.Uint64("histories", 30, "random histories for the oracle of publications, without -short")

// longList is enough prefixes for a policy's rules to be kept apart.
const longList = 520

// harmlessEdits return the versions of an object. No version changes what the VMs may send.
var harmlessEdits = map[string]func(version int) model.Object{
	"prefixes":  func(i int) model.Object { return blocklist(10 + i) },
	"long list": func(i int) model.Object { return blocklist(longList + i) },
	"ports": func(i int) model.Object {
		p := denyClosedPort("blocked", 10, false)
		p.Rules[0].PortRangeMax = new(int32(100 + i))
		return p
	},
	"action": func(i int) model.Object {
		p := blocklist(10)
		p.Action = []model.FirewallAction{model.FirewallDeny, model.FirewallPass, model.FirewallAllow}[i%3]
		return p
	},
	"selection": func(i int) model.Object {
		p := blocklist(10)
		p.Networks = []string{"ext", "team", "small"}[:1+i%3]
		return p
	},
	"group": func(i int) model.Object { return group("team", i, openPort) },
}

func TestQuickEditsCutOffNoVM(t *testing.T) {
	for name, version := range harmlessEdits {
		t.Run(name, func(t *testing.T) {
			var versions []model.Object
			for i := range 12 {
				versions = append(versions, version(i))
			}
			newOracle(t, versions[0]).edit([]int{1, 0}, versions[1:]...)
		})
	}
}

// A team edits its group. The administrator denies a port, and only then the team opens it.
func TestADenyHoldsAgainstALaterEditOfAGroup(t *testing.T) {
	o := newOracle(t)
	for edits := int32(2); edits <= 5; edits++ {
		var versions []model.Object
		for i := range edits {
			g := group("team", 0, openPort)
			g.Rules = append(g.Rules, tcpIngress(100+i, 100+i))
			versions = append(versions, g)
		}
		pace := append(slices.Repeat([]int{1}, len(versions)), 0, 0)
		o.edit(pace, append(versions, denyClosedPort("deny", 0, true), group("team", 0, closedPort))...)
		o.edit([]int{100}, group("team", 0, openPort), denyClosedPort("deny", 0, false))
	}
}

// A prefix moves between a long Deny and a short one. It enters the one before it leaves the other.
func TestAPrefixStaysDeniedWhileItChangesItsList(t *testing.T) {
	there := []model.Object{denyClosedPort("long", longList, true), denyClosedPort("short", 5, false)}
	back := []model.Object{denyClosedPort("short", 5, true), denyClosedPort("long", longList, false)}
	newOracle(t, append(back, group("team", 0, closedPort))...).edit([]int{2, 1, 0, 0, 0, 2, 0, 1}, slices.Concat(there, back, there, back)...)
}

// namedPolicy is a harmless Deny for the ports that name it.
func namedPolicy(name string, version int) *model.FirewallPolicy {
	p := blocklist(10 + version)
	p.Name = name
	p.NamedByPorts = true
	return p
}

// relabelled returns a port with another group and other policies.
func relabelled(p *model.Port, group string, policies ...string) *model.Port {
	edited := *p
	edited.SecurityGroups = []string{group}
	edited.FirewallPolicies = policies
	return &edited
}

// Such a port's old or new rules do not depend on the edited object.
func TestAPortJoinsAndLeavesAGroupAndAPolicyDuringTheirEdits(t *testing.T) {
	inside := func(p *model.Port) *model.Port { return relabelled(p, "team", "named") }
	for name, edit := range map[string]struct {
		version func(int) model.Object
		outside func(*model.Port) *model.Port
	}{
		"group": {
			func(i int) model.Object { return group("team", i, openPort) },
			func(p *model.Port) *model.Port { return relabelled(p, "team-other", "named") },
		},
		"policy": {
			func(i int) model.Object { return namedPolicy("named", i) },
			func(p *model.Port) *model.Port { return relabelled(p, "team") },
		},
	} {
		t.Run(name, func(t *testing.T) {
			// Each worker has ports of both sorts throughout, so the list of a group's workers never changes.
			var ports []*model.Port
			objects := []model.Object{otherGroup("team", 0), namedPolicy("named", 0)}
			for _, object := range team("team", 1, oracleVMs, 2) {
				if p, ok := object.(*model.Port); ok {
					p = inside(p)
					if slices.Contains([]int{4, 5, 13}, len(ports)) {
						p = edit.outside(p)
					}
					ports = append(ports, p)
					objects = append(objects, p)
				}
			}
			o := newOracle(t, objects...)
			o.edit([]int{0}, edit.version(1), inside(ports[13]))

			for _, p := range ports[6:30] {
				o.write(written(edit.outside(p)))
			}
			for o.update(0); len(o.jobs) > 0 && len(o.jobs[0].queue) > unitsPerStep; o.check() {
				o.Step()
			}
			o.edit([]int{0}, edit.version(2))
		})
	}
}

// ofGuests gives objects to a namespace that uses another's shared network.
func ofGuests(objects ...model.Object) []model.Object {
	for _, object := range objects {
		object.(interface{ WrittenBy() *model.Origin }).WrittenBy().Namespace = "guest"
	}
	return objects
}

// guestVMs returns the large team's ports and groups as those of guests.
func guestVMs() []model.Object {
	ports := slices.DeleteFunc(team("team", 1, oracleVMs, 2), func(o model.Object) bool { return o.Kind() != model.KindPort })
	return ofGuests(append(ports, group("team", 0, openPort), otherGroup("team", 0))...)
}

func TestEditsCutOffNoVMInAnotherTeamsNetwork(t *testing.T) {
	o := newOracle(t, guestVMs()...)
	o.edit([]int{100, 1, 0}, ofGuests(group("team", 1, openPort), group("team", 2, openPort), group("team", 3, openPort))...)

	// The other group gets its first VM on this worker, and loses it again.
	p := o.snap.Port(vmMAC(1, 13))
	o.edit([]int{100}, relabelled(p, "team-other"), p)
}

func TestFailoversCutOffNoRouterWhileBlockedDestinationsChange(t *testing.T) {
	o := newOracle(t)
	for i := range 8 {
		ext := *o.snap.Network("ext")
		ext.BlockedPrefixes = []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}[:min(i%4, 1)]
		o.write(written(blocklist(1 + i))) // this makes the edit's job long
		o.write(written(&ext))
		for _, router := range []string{"team", "small"}[:1+min(i%3, 1)] {
			o.update(0)
			o.write(nextFailover(o.db.Snapshot(), router))
		}
		o.finish()
	}
}

func TestAFloatingIPFollowsItsVMAndItsRouter(t *testing.T) {
	o := newOracle(t)
	for version, withFailover := range []bool{false, true} {
		for range 2 {
			o.write(written(group("team", 1+version, openPort))) // this makes the migration's job long
			o.write(nextStepOfMigration(o.db.Snapshot(), vmMAC(1, 0), device(0x10004-version)))
			if withFailover {
				o.write(nextFailover(o.db.Snapshot(), "team"))
			}
			o.finish()
		}
	}
}

func TestEachPublicationFollowsTheStatesSinceThePublishedPosition(t *testing.T) {
	seed := testseed.Get(t)
	for i := range *histories {
		if testing.Short() && i == 3 {
			break
		}
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			objects := []model.Object{otherGroup("team", 0), otherGroup("small", 0), namedPolicy("named", 0)}
			if i%3 == 2 {
				objects = append(objects, guestVMs()...)
			}
			h := history{newOracle(t, objects...), rand.New(rand.NewPCG(seed, i))}
			h.blocksPerStep = 16 << h.IntN(8)
			for range 3 {
				h.burst()
			}
			h.finish()
		})
	}
}

// history draws changes for an oracle.
type history struct {
	*oracle
	*rand.Rand
}

func oneOf[T any](h history, values ...T) T { return values[h.IntN(len(values))] }

// burst makes quick changes of a few kinds. With all kinds at once, everything would join one job.
func (h history) burst() {
	all := slices.Sorted(maps.Keys(randomChanges))
	kinds := []string{oneOf(h, "policy", "group"), oneOf(h, all...), oneOf(h, all...), oneOf(h, all...)}
	maxSteps := oneOf(h, 1, 2, 4)
	for range 20 {
		kind := oneOf(h, kinds...)
		e := randomChanges[kind](h, h.db.Snapshot().Port(vmMAC(oneOf[byte](h, 1, 1, 1, 2), h.IntN(3))))
		h.write(e)
		steps := h.IntN(maxSteps+2) - 1 // -1: the change comes in one update with the next
		h.t.Logf("revision %d: %s %s, %d steps", h.db.Snapshot().Revision(), kind, e.Key, steps)
		if steps >= 0 {
			h.update(steps)
		}
	}
}

// otherGroup admits as much as a team's first group. Odd versions do so by remote groups.
func otherGroup(team string, version int) *model.SecurityGroup {
	g := group(team, 20+version, openPort)
	g.ID += "-other"
	for i, r := range g.Rules {
		if version%2 == 1 && r.RemoteIPPrefix.IsValid() {
			r.RemoteIPPrefix = netip.Prefix{}
			r.RemoteGroupID = &team
			g.Rules[i] = r
			r.RemoteGroupID = &g.ID
			g.Rules = append(g.Rules, r)
		}
	}
	return g
}

// randomChanges concern a port, its team or everybody.
var randomChanges = map[string]func(history, *model.Port) state.Event{
	"policy": func(h history, _ *model.Port) state.Event {
		if h.IntN(10) == 0 {
			return state.Event{Kind: model.KindFirewallPolicy, Key: "blocked"}
		}
		return written(harmlessEdits[oneOf(h, "prefixes", "long list", "ports", "action", "selection", "selection")](h.IntN(9)))
	},
	"deny": func(h history, p *model.Port) state.Event {
		deny := denyClosedPort("deny", oneOf(h, 1, 2, 3, longList), h.IntN(3) > 0)
		deny.Networks = oneOf(h, nil, []string{p.NetworkID})
		return written(deny)
	},
	"quarantine": func(h history, p *model.Port) state.Event {
		return written(&model.FirewallPolicy{
			Name: "quarantine", Action: model.FirewallDeny, Ports: []model.MAC{oneOf(h, vmMAC(1, 20), vmMAC(p.MAC[1], 30))},
			Rules: []model.FirewallRule{{Direction: "ingress"}, {Direction: "egress"}},
		})
	},
	"group": func(h history, p *model.Port) state.Event {
		return writtenBeside(p, group(p.NetworkID, h.IntN(9), oneOf[int32](h, openPort, openPort, closedPort)))
	},
	"other group": func(h history, p *model.Port) state.Event {
		return writtenBeside(p, otherGroup(p.NetworkID, h.IntN(9)))
	},
	"named policy": func(h history, _ *model.Port) state.Event { return written(namedPolicy("named", h.IntN(9))) },
	"membership": func(h history, p *model.Port) state.Event {
		// The first VMs are members of load balancers, whose units would often merge the jobs.
		p = oneOf(h, p, h.db.Snapshot().Port(vmMAC(1, oneOf(h, 13, 20, 27, 39))))
		return written(relabelled(p, p.NetworkID+oneOf(h, "", "-other"), oneOf(h, nil, []string{"named"})...))
	},
	"new port": func(h history, p *model.Port) state.Event {
		added := *p
		added.MAC[5] += 100
		added.IP = netip.AddrFrom4([4]byte{10, 1, 0, added.MAC[5]})
		added.DeviceID = device(0x10002 + h.IntN(3))
		return oneOf(h, written(&added), state.Event{Kind: model.KindPort, Key: added.Key()})
	},
	"members": func(h history, p *model.Port) state.Event {
		edited := *h.db.Snapshot().LoadBalancer(p.NetworkID + "0")
		edited.Members = h.db.Snapshot().LoadBalancerStatus(edited.Name).Members[h.IntN(4):]
		return written(&edited)
	},
	"blocked destinations": func(h history, _ *model.Port) state.Event {
		edited := *h.db.Snapshot().Network("ext")
		edited.BlockedPrefixes = []netip.Prefix{netip.PrefixFrom(netip.MustParseAddr("192.0.2.0"), 24+h.IntN(8))}[:h.IntN(2)]
		return written(&edited)
	},
	"failover": func(h history, p *model.Port) state.Event { return nextFailover(h.db.Snapshot(), p.NetworkID) },
	"migration": func(h history, p *model.Port) state.Event {
		return nextStepOfMigration(h.db.Snapshot(), p.MAC, device(0x10002+h.IntN(3)))
	},
}

// writtenBeside writes a group in a port's namespace.
func writtenBeside(p *model.Port, g *model.SecurityGroup) state.Event {
	g.Origin.Namespace = p.Origin.Namespace
	return written(g)
}

func nextFailover(db state.Snapshot, router string) state.Event {
	moved := *db.RouterStatus(router)
	moved.Gateway = map[string]string{"n0": "n1", "n1": "n0"}[moved.Gateway]
	return written(&moved)
}

// nextStepOfMigration gives a port a target, or else binds it to the one that it has.
func nextStepOfMigration(db state.Snapshot, mac model.MAC, to model.DeviceID) state.Event {
	st := *db.PortStatus(db.Port(mac))
	if len(st.Targets) > 0 {
		st.DeviceID = st.Targets[0].DeviceID
		st.Targets = nil
	} else if to != st.DeviceID {
		st.Targets = []model.Plug{{DeviceID: to, Interface: st.Interface, Bridge: st.Bridge}}
	}
	return written(&st)
}
