package encryption

import (
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
	"go4.org/netipx"
	"golang.org/x/sys/unix"
)

const (
	// defaultPriority precedes the rules of pod networks.
	defaultPriority = 8
	// minPriority follows the kernel's rule for local addresses.
	minPriority = 1
)

// rulesFor returns the routing rules that select the host's own packets to some UDP ports, and none that it forwards.
func rulesFor(ports []uint16, priority int) []netlink.Rule {
	if len(ports) == 0 {
		return nil
	}
	udp := *netlink.NewRule()
	udp.Priority = priority
	udp.IPProto = unix.IPPROTO_UDP
	udp.Table = routingTable
	udp.Protocol = routingProtocol

	// Linux routes a packet again if a firewall marks it. It then reads the ports only if some rule names a protocol
	// and lacks "iif lo". This is such a rule, and it matches no packet.
	readPorts := udp
	readPorts.Src = netipx.AddrIPNet(linkAddress)
	rules := []netlink.Rule{readPorts}
	for _, port := range ports {
		rule := udp
		rule.IifName = "lo"
		rule.Dport = netlink.NewRulePortRange(port, port)
		rules = append(rules, rule)
	}
	return rules
}

// portOf identifies one of kvnet's rules. It is 0 for the one that matches no packet.
func portOf(rule netlink.Rule) uint16 {
	if rule.Dport == nil {
		return 0
	}
	return rule.Dport.Start
}

func containsRule(rules []netlink.Rule, rule netlink.Rule) bool {
	return slices.ContainsFunc(rules, func(r netlink.Rule) bool { return portOf(r) == portOf(rule) })
}

// listRules returns kvnet's rules, and the priority for further ones.
//
// The first rules precede those of other programs, and then never move. Linux puts a rule without a priority in front,
// so each move would push other programs' next rules towards 0. There their order is reversed, which can cut off the host.
func listRules() (own []netlink.Rule, priority int, err error) {
	rules, err := netlink.RuleList(netlink.FAMILY_V4)
	if err != nil {
		return nil, 0, fmt.Errorf("list the routing rules: %w", err)
	}
	priority = defaultPriority
	for _, rule := range rules {
		if rule.Table == routingTable && rule.Protocol == routingProtocol {
			own = append(own, rule)
		} else if rule.Priority > 0 {
			priority = min(priority, rule.Priority-1)
		}
	}
	if len(own) > 0 {
		return own, own[0].Priority, nil
	}
	return nil, max(priority, minPriority), nil
}

func addRules(ports []uint16) error {
	// This comes first, because a kernel without policy routing would put the blackhole into its main table.
	installed, priority, err := listRules()
	if err != nil {
		return err
	}
	if err := netlink.RouteReplace(blackhole()); err != nil {
		return fmt.Errorf("add a blackhole to routing table %d: %w", routingTable, err)
	}
	for _, rule := range rulesFor(ports, priority) {
		if containsRule(installed, rule) {
			continue
		}
		if err := netlink.RuleAdd(&rule); err != nil {
			return fmt.Errorf("add a rule for routing table %d: %w", routingTable, err)
		}
	}
	return nil
}

func removeRulesExcept(ports []uint16) error {
	installed, priority, err := listRules()
	if err != nil {
		return err
	}
	needed := rulesFor(ports, priority)
	for _, rule := range installed {
		if containsRule(needed, rule) {
			continue
		}
		if err := netlink.RuleDel(&rule); err != nil {
			return fmt.Errorf("delete a rule for routing table %d: %w", routingTable, err)
		}
	}
	return nil
}
