package securitygroup_test

import (
	"encoding/json"
	"maps"
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
)

// Random groups, members and connections in two networks with equal addresses: Open vSwitch
// lets pass what the oracle does. -rapid.checks=N plays N rounds.
func TestOpenVSwitchDecidesAsTheRulesSay(t *testing.T) {
	t.Parallel()
	onBothKindsOfBridge(t, decidesAsTheRulesSay)
}

func decidesAsTheRulesSay(t *testing.T, w1 *worker) {
	c := newTestbed(w1)
	verdicts := map[bool]int{}
	rapid.Check(t, func(t *rapid.T) {
		var setups []setup
		for _, b := range bridges {
			setups = append(setups, drawSetup(t, b.network))
		}
		ports := edges(setups)
		connections := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) connection { return drawConnection(t, ports) }), 15, 45).Draw(t, "connections")
		c.write(setups)
		c.install()
		c.forgetConnections()

		known := map[[2]int]bool{} // by connection and network
		for step := range steps {
			var packets []packet
			for i, x := range connections {
				x.ClientPort = uint16(40000 + i)
				for network, s := range setups {
					n := [2]int{i, network}
					request, begins := x.begins(step)
					known[n] = known[n] || begins && s.passes(request)
					verdicts[known[n]]++
					packets = append(packets, packet{x, network, step, known[n]})
				}
			}
			if err := c.judge(packets); err != nil {
				t.Fatalf("%v\n%s", err, text(setups))
			}
		}
	})
	t.Logf("%d packets passed, %d were dropped", verdicts[true], verdicts[false])
}

// write gives the state the groups and ports of each network.
func (c *testbed) write(setups []setup) {
	c.T.Helper()
	var objects []model.Object
	for network, s := range setups {
		for _, id := range slices.Sorted(maps.Keys(s.Rules)) {
			rules := s.Rules[id]
			g := &model.SecurityGroup{}
			if err := json.Unmarshal([]byte(text(map[string]any{"id": id, "name": id, "rules": rules})), g); err != nil {
				c.T.Fatal(err)
			}
			// A port's groups have one or several priorities, which the two networks share.
			g.Origin.Namespace = []string{"", "red", "blue"}[len(rules)%3]
			objects = append(objects, g)
		}
		for _, a := range machines {
			if a == stranger {
				continue
			}
			place := "c1"
			if a == elsewhere {
				place = "c2"
			}
			p := handlertest.Port(macOf(network, a)[5], bridges[network].network, a.String(), place)
			p.SecurityGroups = s.Groups[a]
			objects = append(objects, p)
		}
	}
	c.Put(objects...)
}

func text(v any) string {
	b, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return string(b)
}

// groupsOf are the ids of each network's groups. The lists of the first two for one direction
// want the same number.
var groupsOf = map[string][]string{
	"flat1": {"flat1-35360", "flat1-61435", "flat1-x"},
	"net1":  {"net1-132244", "net1-50596", "net1-x"},
}

func TestGroupsOfTheRandomSetupsWantTheSameNumbers(t *testing.T) {
	for network, l := range map[string]model.AccessList{"flat1": {}, "net1": {Egress: true}} {
		if g := groupsOf[network]; number(g[0], l) != number(g[1], l) {
			t.Errorf("%s and %s want different numbers for %s", g[0], g[1], l)
		}
	}
}

func drawSetup(t *rapid.T, network string) setup {
	s := setup{Rules: map[string][]rule{}, Groups: map[netip.Addr][]string{}}
	groups := groupsOf[network]
	for _, g := range groups {
		s.Rules[g] = rapid.SliceOfN(rapid.Custom(func(t *rapid.T) rule { return drawRule(t, groups) }), 0, 8).Draw(t, "rules of "+g)
	}
	for _, a := range machines {
		if a != stranger {
			s.Groups[a] = rapid.SliceOfNDistinct(rapid.SampledFrom(groups), 0, 3, rapid.ID[string]).Draw(t, "groups of "+a.String()+" in "+network)
		}
	}
	return s
}

// icmpTypes are those of questions: echo and timestamp.
var icmpTypes = []int{8, 13}

func drawRule(t *rapid.T, groups []string) rule {
	r := rule{
		Direction: rapid.SampledFrom([]string{"ingress", "egress"}).Draw(t, "direction"),
		Protocol:  rapid.SampledFrom([]string{"ANY", "TCP", "UDP", "ICMP"}).Draw(t, "protocol"),
	}
	if rapid.Bool().Draw(t, "not all ports") {
		low, high := 0, 0
		if r.Protocol == "ICMP" {
			low, high = rapid.SampledFrom(icmpTypes).Draw(t, "type"), rapid.IntRange(0, 1).Draw(t, "code")
		} else {
			low = rapid.IntRange(0, 65535).Draw(t, "first port")
			if r.Protocol == "ANY" {
				low = max(low, 2) // the full range restricts nothing
			}
			high = rapid.IntRange(max(low, 1), 65535).Draw(t, "last port")
		}
		r.PortRangeMin, r.PortRangeMax = &low, &high
	}
	switch rapid.IntRange(0, 3).Draw(t, "remote") {
	case 1:
		r.RemoteIPPrefix = netip.PrefixFrom(rapid.SampledFrom(machines).Draw(t, "address"), rapid.SampledFrom([]int{32, 31, 30, 24, 0}).Draw(t, "bits"))
	case 2:
		r.RemoteGroupID = rapid.SampledFrom(groups).Draw(t, "remote group")
	}
	return r
}

// edges are the ports at which a rule begins or ends, and those beside them.
func edges(setups []setup) []int {
	out := []int{1, 65535}
	for _, s := range setups {
		for _, rules := range s.Rules {
			for _, r := range rules {
				if r.PortRangeMin != nil && r.Protocol != "ICMP" {
					out = append(out, *r.PortRangeMin-1, *r.PortRangeMin, *r.PortRangeMax, *r.PortRangeMax+1)
				}
			}
		}
	}
	slices.Sort(out)
	return slices.DeleteFunc(slices.Compact(out), func(p int) bool { return p < 1 || p > 65535 })
}

// drawConnection draws a connection from or to a VM on the worker.
func drawConnection(t *rapid.T, ports []int) connection {
	x := connection{Refused: rapid.Bool().Draw(t, "refused")}
	x.Protocol = rapid.SampledFrom([]string{"TCP", "UDP", "ICMP"}).Draw(t, "protocol")
	x.From = rapid.SampledFrom(machines).Draw(t, "from")
	x.To = rapid.SampledFrom(slices.DeleteFunc(slices.Clone(machines), func(a netip.Addr) bool {
		return a == x.From || !slices.Contains(vms, x.From) && !slices.Contains(vms, a)
	})).Draw(t, "to")
	if x.Protocol == "ICMP" {
		x.Port = rapid.SampledFrom(icmpTypes).Draw(t, "type")
		return x
	}
	x.Port = rapid.SampledFrom(ports).Draw(t, "port")
	return x
}
