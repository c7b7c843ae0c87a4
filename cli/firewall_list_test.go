package cli

import (
	"strings"
	"testing"
)

func TestALongDenyWarnsOfTheNetworksOfItsVMs(t *testing.T) {
	t.Parallel()
	list := func(fields, entry string, others int) string {
		return "firewall-policy/list {priority: 5, " + fields + ", rules: [{direction: ingress, remoteIpPrefix: " + entry + "}" +
			strings.Repeat(", {direction: ingress, remoteIpPrefix: 192.0.2.7}", others) + "]}"
	}
	pass := func(priority, rule string) string {
		return "firewall-policy/own {priority: " + priority + ", action: Pass, rules: [{remoteIpPrefix: 10.1.0.0/16, " + rule + "}]}; "
	}
	const deny = "action: Deny"
	private := list(deny, "10.0.0.0/8", 128)
	for name, c := range map[string]struct {
		writes string
		warns  bool
	}{
		"private range":       {private, true},
		"the network itself":  {list(deny, "10.1.0.0/24", 128), true},
		"IPv6":                {"network/app {cidr6: 'fd00:1::/64'}; " + list(deny, "'fc00::/7'", 128), true},
		"one host excepted":   {list(deny, "10.0.0.0/8, except: [10.1.0.53]", 129), true},
		"named before its VM": {list(deny+", networks: [out]", "203.0.113.0/24", 128), true},
		"later Pass":          {pass("6", "direction: ingress") + private, true},
		"Pass of egress":      {pass("4", "direction: egress") + private, true},
		"earlier Pass":        {pass("4", "direction: ingress") + private, false},
		"short":               {list(deny, "10.0.0.0/8", 127), false},
		"Allow":               {list("action: Allow", "10.0.0.0/8", 128), false},
		"network excepted":    {list(deny, "10.0.0.0/8, except: [10.1.0.0/16]", 129), false},
		"one host denied":     {list(deny, "10.1.0.77", 128), false},
		"not selected":        {list(deny+", networks: [out]", "10.0.0.0/8", 128), false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := startExampleSite(t)
			got := l.output(l.admin, "", l.apply(l.prepare(c.writes)))
			if strings.Contains(got, "covers a network of the selected VMs") != c.warns {
				t.Errorf("want a warning: %t, got\n%s", c.warns, got)
			}
		})
	}
}
