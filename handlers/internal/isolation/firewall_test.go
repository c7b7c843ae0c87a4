package isolation

import (
	"cmp"
	"net/netip"
	"slices"
	"testing"

	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/trace"
)

const smtp = 25

// denySMTP denies port 25 in both directions for some VMs, and allows the rest below that.
func (c *cluster) denySMTP(vms ...string) {
	deny := &model.FirewallPolicy{Name: "no-smtp", Action: model.FirewallDeny}
	allow := &model.FirewallPolicy{Name: "rest", Action: model.FirewallAllow}
	for _, direction := range []string{"ingress", "egress"} {
		deny.Rules = append(deny.Rules, model.FirewallRule{Direction: direction, Protocol: "TCP", PortRangeMin: new(int32(smtp))})
		allow.Rules = append(allow.Rules, model.FirewallRule{Direction: direction, Protocol: "TCP"})
	}
	for _, vm := range vms {
		deny.Ports = append(deny.Ports, c.ports[vm])
	}
	allow.Ports = deny.Ports
	c.Put(deny, allow)
}

func smtpIsDenied(x *exchange) {
	x.stops("from the VM", x.tcp("red/client", "10.0.1.12").ports(40001, smtp))
	x.stops("to the VM", x.tcp("red/peer", "10.0.1.11").ports(40002, smtp))
}

func onlySMTPIsDenied(x *exchange) {
	smtpIsDenied(x)
	out := x.tcp("red/client", "10.0.1.12")
	in := x.tcp("red/peer", "10.0.1.11")
	x.delivers(x.response("red/peer", x.delivers(out.asUDP(), "red/peer")), "red/client")
	x.delivers(x.tcp("blue/client", "10.0.1.12").ports(40000, smtp), "blue/peer")
	x.stops("by broadcast", in.ports(40000, smtp).broadcast(), "red/appliance", "red/remote")
	x.stops("by broadcast, to its last receiver", x.tcp("red/server", "10.0.2.22").ports(40000, smtp).broadcast())
	x.stops("as half a connection", out.ports(40000, smtp).withFlags(flow.TCPSyn|flow.TCPAck))
	x.stops("in another protocol", out.ofType(etherTypeLLDP))
	x.stops("to the VM in another protocol", in.ofType(etherTypeLLDP))
	x.delivers(in.ports(smtp, 40003), "red/client")
	x.stops("as a simultaneous open", out.ports(40003, smtp))
	x.delivers(out.ports(smtp, 40004), "red/peer")
	x.stops("to the VM as a simultaneous open", in.ports(40004, smtp))
}

var firewallPolicies = []scenario{
	{name: "a Deny", with: func(c *cluster) { c.denySMTP("red/client", "red/db") }, run: onlySMTPIsDenied},
	{name: "a Deny without port security", run: onlySMTPIsDenied, with: func(c *cluster) {
		c.Put(&model.Policy{SecurityGroups: model.SecurityGroupsOn})
		c.denySMTP("red/client", "red/db")
	}},
	{name: "a missing policy", with: func(c *cluster) {
		edit(c, c.port("red/client"), func(p *model.Port) { p.FirewallPolicies = []string{missingPolicy} })
	}, run: func(x *exchange) {
		smtpIsDenied(x)
		x.stops("by broadcast", x.tcp("red/peer", "10.0.1.11").broadcast(), "red/appliance", "red/remote")
		x.delivers(x.tcp("red/peer", "10.0.1.13"), "red/remote")
	}},
}

// missingPolicy is the one thing that rules may wait for.
const missingPolicy = "absent-policy"

// A switch may refuse all rules of an owner, and it gets a large change in parts: by table, the highest priority first.
func TestADenyHoldsWhileRulesAreMissing(t *testing.T) {
	c := newCluster(t, layouts[0])
	c.denySMTP("red/client")
	f := newFabric(c)
	bridge := f.interfaces["red/client"].bridge
	all := slices.SortedStableFunc(slices.Values(bridge.Rules), func(a, b trace.Rule) int {
		return cmp.Or(cmp.Compare(a.Table, b.Table), cmp.Compare(b.Priority, a.Priority))
	})
	check := func(without any, rules []trace.Rule) {
		bridge.Rules = rules
		for _, family := range model.Families {
			for _, failure := range (variant{scenario{run: smtpIsDenied}, f, family}).play().failures {
				t.Errorf("without %v: %s", without, failure)
			}
		}
	}
	for _, r := range dedup.By(slices.Clone(all), func(r trace.Rule) flow.Owner { return r.Owner }) {
		if hasPrefix(string(r.Owner), []string{"securitygroup/node/", "securitygroup/port/" + c.port("red/client").Key()}) {
			check(r.Owner, slices.DeleteFunc(slices.Clone(all), func(o trace.Rule) bool { return o.Owner == r.Owner }))
		}
	}
	for first, last := range map[uint8]uint8{flow.TableFirewallPort: flow.TableFirewallRules, flow.TableFirewallRules6: flow.TableFirewallRules6} {
		end := slices.IndexFunc(all, func(r trace.Rule) bool { return r.Table > last })
		for i := slices.IndexFunc(all, func(r trace.Rule) bool { return r.Table == first }); i < end; i++ {
			if all[i].Priority != all[i-1].Priority {
				check("the policies' rules from "+all[i].String(), slices.Concat(all[:i], all[end:]))
			}
		}
	}
}

func TestALongDenyHoldsWithoutItsPrefixes(t *testing.T) {
	c := newCluster(t, layouts[0])
	deny := &model.FirewallPolicy{Name: "long", Action: model.FirewallDeny, Ports: []model.MAC{c.ports["red/client"]}}
	prefixes := []netip.Prefix{netip.MustParsePrefix("10.0.1.0/24"), netip.MustParsePrefix("::/1"), netip.MustParsePrefix("fc00::/7")}
	for i := range model.MaxFirewallPeers {
		prefixes = append(prefixes, netip.PrefixFrom(netip.AddrFrom4([4]byte{11, byte(i >> 8), byte(i)}), 32))
	}
	for _, p := range prefixes {
		for _, direction := range []string{"ingress", "egress"} {
			deny.Rules = append(deny.Rules, model.FirewallRule{Direction: direction, Protocol: "TCP", PortRangeMin: new(int32(smtp)), RemoteIPPrefix: p})
		}
	}
	c.Put(deny)
	f := newFabric(c)
	check := func(run func(*exchange)) {
		for _, family := range model.Families {
			for _, failure := range (variant{scenario{run: run}, f, family}).play().failures {
				t.Error(failure)
			}
		}
	}
	check(smtpIsDenied)
	check(func(x *exchange) { x.delivers(x.tcp("red/client", "10.0.1.12"), "red/peer") })
	bridge := f.interfaces["red/client"].bridge
	bridge.Rules = slices.DeleteFunc(bridge.Rules, func(r trace.Rule) bool { return hasPrefix(string(r.Owner), []string{"securitygroup/prefixes"}) })
	check(smtpIsDenied)
	check(func(x *exchange) { x.stops("to another port", x.tcp("red/client", "10.0.1.12")) })
}
