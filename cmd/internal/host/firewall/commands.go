package firewall

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/google/nftables"

	"kvnet/internal/agent/filter"
	"kvnet/internal/quote"
)

// tool is the program with which an administrator changes a firewall.
type tool string

const (
	firewalld      tool = "firewall-cmd"
	ufw            tool = "ufw"
	iptables       tool = "iptables"
	iptablesLegacy tool = "iptables-legacy"
	nft            tool = "nft"
)

// firewall is one that may deny by default.
type firewall struct {
	tool tool
	// chain is its family, table and name, for nft.
	chain string
}

// Firewalls are those of one hook.
type Firewalls []firewall

// Input returns the firewalls that may drop packets for the host itself.
func Input() Firewalls { return detect(nftables.ChainHookInput) }

// InputCache calls Input at most once a minute, because a ruleset may be large. It is for one goroutine.
type InputCache struct {
	found Firewalls
	read  time.Time
}

// Get returns a recent result of Input.
func (c *InputCache) Get() Firewalls {
	if time.Since(c.read) > time.Minute {
		c.found = Input()
		c.read = time.Now()
	}
	return c.found
}

func detect(hook *nftables.ChainHook) (found Firewalls) {
	chains, _ := chainsAt(hook) // fails on a host without nftables
	for _, c := range chains {
		switch {
		case !c.deniesByDefault():
		case c.Table.Name == "firewalld":
			found = append(found, firewall{tool: firewalld})
		case c.ufw:
			found = append(found, firewall{tool: ufw})
		case c.Table.Family == nftables.TableFamilyINet:
			found = append(found, firewall{nft, "inet " + quote.Shell(c.Table.Name) + " " + quote.Shell(c.Name)})
		case c.Table.Name == "filter" && c.Name == strings.ToUpper(c.Name):
			found = append(found, firewall{tool: iptables})
		default:
			found = append(found, firewall{nft, "ip " + quote.Shell(c.Table.Name) + " " + quote.Shell(c.Name)})
		}
	}
	// Its rules are not visible through netlink.
	tables, _ := os.ReadFile("/proc/thread-self/net/ip_tables_names")
	if slices.Contains(strings.Fields(string(tables)), "filter") {
		found = append(found, firewall{tool: iptablesLegacy})
	}
	return found
}

// AllowEgress returns the commands that let the node egress pass the host's firewalls, or "" if it finds none.
func AllowEgress() string {
	const bridge = filter.EgressName
	var commands []string
	for _, f := range detect(nftables.ChainHookForward) {
		switch f.tool {
		case firewalld:
			commands = append(commands, "firewall-cmd --permanent --zone=trusted --add-interface="+bridge, "firewall-cmd --reload")
		case ufw:
			commands = append(commands, "ufw route allow in on "+bridge)
		case nft:
			commands = append(commands, fmt.Sprintf("nft insert rule %s iifname %s accept; nft insert rule %[1]s oifname %[2]s accept", f.chain, bridge))
		case iptables, iptablesLegacy:
			commands = append(commands, fmt.Sprintf("%s -I FORWARD -i %s -j ACCEPT; %[1]s -I FORWARD -o %[2]s -j ACCEPT", f.tool, bridge))
		}
	}
	return strings.Join(commands, "; ")
}

// Protocol is TCP or UDP, as all tools write it.
type Protocol string

// The protocols.
const (
	TCP Protocol = "tcp"
	UDP Protocol = "udp"
)

// Anywhere is all IPv4 sources.
var Anywhere = netip.PrefixFrom(netip.IPv4Unspecified(), 0)

// Allow returns the commands that open ports of the host for an IPv4 prefix.
func (fs Firewalls) Allow(from netip.Prefix, protocol Protocol, ports ...uint16) string {
	var commands []string
	for _, f := range fs {
		for _, port := range ports {
			var command string
			switch f.tool {
			case firewalld:
				command = fmt.Sprintf("--permanent --add-rich-rule='rule family=ipv4 source address=%s port port=%d protocol=%s accept'", from, port, protocol)
			case ufw:
				command = fmt.Sprintf("allow proto %s from %s to any port %d", protocol, from, port)
			case nft:
				command = fmt.Sprintf("insert rule %s ip saddr %s %s dport %d accept", f.chain, from, protocol, port)
			case iptables, iptablesLegacy:
				command = fmt.Sprintf("-I INPUT -s %s -p %s --dport %d -j ACCEPT", from, protocol, port)
			}
			commands = append(commands, string(f.tool)+" "+command)
		}
		if f.tool == firewalld && len(ports) > 0 {
			commands = append(commands, "firewall-cmd --reload")
		}
	}
	return strings.Join(commands, "; ")
}
