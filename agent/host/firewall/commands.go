package firewall

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/google/nftables"

	"kvnet/agent/host/filter"
	"kvnet/internal/quote"
	"kvnet/model"
)

// tool is the program with which an administrator changes a firewall.
type tool string

const (
	firewalld       tool = "firewall-cmd"
	ufw             tool = "ufw"
	iptables        tool = "iptables"
	iptablesLegacy  tool = "iptables-legacy"
	ip6tables       tool = "ip6tables"
	ip6tablesLegacy tool = "ip6tables-legacy"
	nft             tool = "nft"
)

// dialect has the names that firewalls use for one address family.
type dialect struct {
	tables nftables.TableFamily
	// nft and firewalld are the family's keywords in those tools.
	nft, firewalld   string
	iptables, legacy tool
	// legacyTables is the file that lists the tables of the legacy tool, whose rules are not visible through netlink.
	legacyTables string
	ufwChain     string
	anywhere     netip.Prefix
}

var dialects = [...]dialect{
	model.IPv4: {
		tables: nftables.TableFamilyIPv4, nft: "ip", firewalld: "ipv4", iptables: iptables, legacy: iptablesLegacy,
		legacyTables: "/proc/thread-self/net/ip_tables_names", ufwChain: "ufw-user-forward", anywhere: netip.MustParsePrefix("0.0.0.0/0"),
	},
	model.IPv6: {
		tables: nftables.TableFamilyIPv6, nft: "ip6", firewalld: "ipv6", iptables: ip6tables, legacy: ip6tablesLegacy,
		legacyTables: "/proc/thread-self/net/ip6_tables_names", ufwChain: "ufw6-user-forward", anywhere: netip.MustParsePrefix("::/0"),
	},
}

// firewall is one that may deny by default.
type firewall struct {
	tool tool
	// chain is its family, table and name, for nft.
	chain string
}

// Firewalls are those of one hook, by the address family that they filter.
type Firewalls [len(model.Families)][]firewall

// Input returns the firewalls that may drop packets for the host itself.
func Input() (found Firewalls) {
	for _, family := range model.Families {
		found[family] = detect(nftables.ChainHookInput, family)
	}
	return found
}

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

func detect(hook *nftables.ChainHook, family model.Family) (found []firewall) {
	d := dialects[family]
	chains, _ := chainsAt(hook, family) // fails on a host without nftables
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
			found = append(found, firewall{tool: d.iptables})
		default:
			found = append(found, firewall{nft, d.nft + " " + quote.Shell(c.Table.Name) + " " + quote.Shell(c.Name)})
		}
	}
	tables, _ := os.ReadFile(d.legacyTables)
	if slices.Contains(strings.Fields(string(tables)), "filter") {
		found = append(found, firewall{tool: d.legacy})
	}
	return found
}

// AllowEgress returns the commands that let the node egress pass the host's firewalls, or "" if it finds none.
// They admit responses first, because one that is dropped between two commands would count as a fault for a minute.
func AllowEgress() string {
	const bridge = filter.EgressName
	var commands []string
	for _, f := range detect(nftables.ChainHookForward, model.IPv4) {
		switch f.tool {
		case firewalld:
			commands = append(commands, "firewall-cmd --permanent --zone=trusted --add-interface="+bridge, "firewall-cmd --reload")
		case ufw:
			commands = append(commands, "ufw route allow in on "+bridge)
		case nft:
			commands = append(commands, fmt.Sprintf("nft insert rule %s oifname %s accept; nft insert rule %[1]s iifname %[2]s accept", f.chain, bridge))
		case iptables, iptablesLegacy:
			commands = append(commands, fmt.Sprintf("%s -I FORWARD -o %s -j ACCEPT; %[1]s -I FORWARD -i %[2]s -j ACCEPT", f.tool, bridge))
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

// AllowAll returns the commands that open a TCP port of the host for all sources, or "" if no firewall filters its family.
func (fs Firewalls) AllowAll(to netip.AddrPort) string {
	return fs.Allow(dialects[model.FamilyOf(to.Addr())].anywhere, TCP, to.Port())
}

// Allow returns the commands that open ports of the host for a prefix, or "" if no firewall filters its family.
func (fs Firewalls) Allow(from netip.Prefix, protocol Protocol, ports ...uint16) string {
	var commands []string
	family := model.FamilyOf(from.Addr())
	for _, f := range fs[family] {
		for _, port := range ports {
			var command string
			switch f.tool {
			case firewalld:
				command = fmt.Sprintf("--permanent --add-rich-rule='rule family=%s source address=%s port port=%d protocol=%s accept'",
					dialects[family].firewalld, from, port, protocol)
			case ufw:
				command = fmt.Sprintf("allow proto %s from %s to any port %d", protocol, from, port)
			case nft:
				command = fmt.Sprintf("insert rule %s %s saddr %s %s dport %d accept", f.chain, dialects[family].nft, from, protocol, port)
			case iptables, iptablesLegacy, ip6tables, ip6tablesLegacy:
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
