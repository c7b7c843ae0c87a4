package uplink

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

// bridgesCall reports whether br_netfilter passes bridged packets to the hooks of iptables or ip6tables, which nftables shares.
func bridgesCall(tool string) bool {
	setting, _ := os.ReadFile("/proc/sys/net/bridge/bridge-nf-call-" + tool) // absent without br_netfilter
	return strings.TrimSpace(string(setting)) == "1"
}

func bridgesUseNetfilter() bool { return bridgesCall("iptables") || bridgesCall("ip6tables") }

// forwardPolicy warns of a firewall chain that drops what a Linux bridge forwards. It does not see
// iptables-legacy, and finds nothing on a host without nftables.
func forwardPolicy(bridge string) (out []Finding) {
	c := &nftables.Conn{}
	ipv4, ipv6 := bridgesCall("iptables"), bridgesCall("ip6tables")
	for _, f := range []struct {
		family     nftables.TableFamily
		word, tool string
		ipv4, ipv6 bool // which bridged packets its chains see
	}{
		{nftables.TableFamilyIPv4, "ip", "iptables", ipv4, false},
		{nftables.TableFamilyIPv6, "ip6", "ip6tables", false, ipv6},
		{nftables.TableFamilyINet, "inet", "", ipv4, ipv6},
	} {
		if !f.ipv4 && !f.ipv6 {
			continue
		}
		frames := "frames"
		if !f.ipv4 {
			frames = "IPv6 packets"
		}
		chains, _ := c.ListChainsOfTableFamily(f.family)
		for _, chain := range chains {
			if chain.Hooknum == nil || *chain.Hooknum != *nftables.ChainHookForward || chain.Policy == nil || *chain.Policy != nftables.ChainPolicyDrop {
				continue
			}
			rules, _ := c.GetRules(chain.Table, chain)
			if slices.ContainsFunc(rules, func(r *nftables.Rule) bool { return accepts(r, bridge) }) {
				continue
			}
			command := fmt.Sprintf("nft insert rule %s %s %s iifname %s oifname %[4]s accept", f.word, chain.Table.Name, chain.Name, bridge)
			if f.tool != "" && chain.Table.Name == "filter" && chain.Name == "FORWARD" {
				command = fmt.Sprintf("%s -I FORWARD -i %s -o %[2]s -j ACCEPT", f.tool, bridge)
			}
			out = append(out, Finding{
				OnlyIPv6: !f.ipv4,
				Cause: fmt.Sprintf("uplink %s drops the %s of VMs, "+
					"because br_netfilter passes them to the chain %s of the table %s %s, whose policy is drop",
					bridge, frames, chain.Name, f.word, chain.Table.Name),
				Remedy: "add to the host's firewall: " + command,
			})
		}
	}
	slices.SortFunc(out, func(a, b Finding) int { return strings.Compare(a.Cause, b.Cause) })
	return out
}

// accepts reports whether a rule accepts packets from a bridge to the same bridge.
func accepts(r *nftables.Rule, bridge string) bool {
	var matched []expr.MetaKey
	var loaded expr.MetaKey
	for _, e := range r.Exprs {
		switch e := e.(type) {
		case *expr.Meta:
			loaded = e.Key
		case *expr.Cmp:
			if e.Op != expr.CmpOpEq || strings.TrimRight(string(e.Data), "\x00") != bridge {
				return false
			}
			matched = append(matched, loaded)
		case *expr.Counter:
		case *expr.Verdict:
			return e.Kind == expr.VerdictAccept && (slices.Contains(matched, expr.MetaKeyIIFNAME) || slices.Contains(matched, expr.MetaKeyOIFNAME))
		case *expr.Match:
			if e.Name != "comment" {
				return false
			}
		default:
			return false
		}
	}
	return false
}
