package uplink

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"

	"kvnet/internal/uplinks"
)

// vlanFiltering warns of a Linux bridge that drops the tagged frames of kvnet's port.
func (h *Host) vlanFiltering(link netlink.Link) []Finding {
	bridge, ok := link.(*netlink.Bridge)
	if !ok || bridge.VlanFiltering == nil || !*bridge.VlanFiltering {
		return nil
	}
	name := uplinks.Veth(bridge.Name).Outer
	if port := h.link(name); port != nil {
		if vlans, err := netlink.BridgeVlanList(); err == nil && len(vlans[int32(port.Attrs().Index)]) > 1 {
			return nil // the administrator has chosen its VLANs
		}
	}
	return []Finding{{
		Cause:  fmt.Sprintf("uplink %s filters VLANs, and drops the frames of VLAN networks", bridge.Name),
		Remedy: fmt.Sprintf("turn that off in the host's network configuration, or run after each boot: bridge vlan add dev %s vid 2-4094", name),
	}}
}

func bridgesUseNetfilter() bool {
	setting, _ := os.ReadFile("/proc/sys/net/bridge/bridge-nf-call-iptables") // absent without br_netfilter
	return strings.TrimSpace(string(setting)) == "1"
}

// forwardPolicy warns of a firewall chain that drops what a Linux bridge forwards. It does not see
// iptables-legacy, and finds nothing on a host without nftables.
func forwardPolicy(bridge string) (out []Finding) {
	if !bridgesUseNetfilter() {
		return nil
	}
	c := &nftables.Conn{}
	for family, word := range map[nftables.TableFamily]string{nftables.TableFamilyIPv4: "ip", nftables.TableFamilyINet: "inet"} {
		chains, _ := c.ListChainsOfTableFamily(family)
		for _, chain := range chains {
			if chain.Hooknum == nil || *chain.Hooknum != *nftables.ChainHookForward || chain.Policy == nil || *chain.Policy != nftables.ChainPolicyDrop {
				continue
			}
			rules, _ := c.GetRules(chain.Table, chain)
			if slices.ContainsFunc(rules, func(r *nftables.Rule) bool { return accepts(r, bridge) }) {
				continue
			}
			command := fmt.Sprintf("nft insert rule %s %s %s iifname %s oifname %[4]s accept", word, chain.Table.Name, chain.Name, bridge)
			if chain.Table.Name == "filter" && chain.Name == "FORWARD" {
				command = fmt.Sprintf("iptables -I FORWARD -i %s -o %[1]s -j ACCEPT", bridge)
			}
			out = append(out, Finding{
				Cause: fmt.Sprintf("uplink %s drops the frames of VMs, because br_netfilter passes them to the chain %s of the table %s %s, whose policy is drop",
					bridge, chain.Name, word, chain.Table.Name),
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
