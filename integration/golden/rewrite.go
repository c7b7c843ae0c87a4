package golden

import (
	"fmt"
	"math/bits"
	"net/netip"
	"slices"
	"strings"

	"kvnet/integration/ovs"
	"kvnet/model"
	"kvnet/southbound/flow"
)

// rewrite changes what ONOS held into what kvnet holds where they differ in the
// shape of rules everywhere, so that all else is still compared. Each change has a
// row in docs/develop/onos-differences.md.
func (w *wanted) rewrite(want State) (State, error) {
	want, err := w.internalDrops(want)
	if err != nil {
		return nil, err
	}
	out := State{}
	for device, rules := range want {
		for _, r := range rules {
			rules, err := w.rewriteRule(r)
			if err != nil {
				return nil, err
			}
			for _, r := range rules {
				r.Actions = w.withGatewayMAC(device, r.Actions)
				slices.Sort(r.Match)
				out[device] = append(out[device], r)
			}
		}
	}
	if err := w.waysToMembers(want, out); err != nil {
		return nil, err
	}
	return w.purposes(out), nil
}

// withGatewayMAC is row F-5: the second gateway has a MAC of its own.
func (w *wanted) withGatewayMAC(device model.DPID, actions string) string {
	if text(w.nodes["gw2"], "integrationBridge") == device.String() {
		return strings.ReplaceAll(actions, "fe:00:00:00:00:02", "fe:00:00:00:00:03")
	}
	return actions
}

func (w *wanted) rewriteRule(r ovs.Flow) ([]ovs.Flow, error) {
	group, _ := r.Field("group")
	switch {
	case r.Table == groupTable:
		return w.answerForVIP(firstMemberTwice(r), w.byGroup(group))
	case r.Table == 32 && r.Priority == 41500 && strings.Contains(r.Actions, "group:"):
		_, name, _ := strings.Cut(r.Actions, "group:")
		return ranges(r, "tp_dst", w.byGroup(name))
	case r.Table == 0 && r.Priority == 30000: // Snat-T
		r = w.fromIntegration(r)
	case r.Table == 31 && r.Priority == 40500 && strings.Contains(r.Actions, "nat)"): // Snat-D, row S-f
		r = from(r, intToExternal)
		r.Actions = strings.Replace(r.Actions, "table=32", "table=22", 1) // row S-26
		if _, tagged := r.Field("dl_vlan"); !tagged {
			r.Match = append(r.Match, "vlan_tci=0x0000/0x1fff")
		}
	case r.Table == 31 && r.Priority == 40500 && r.Has("ip") && !strings.Contains(r.Actions, "nat)"):
		mac, _ := r.Field("dl_dst")
		if router := w.routerAt(mac); router != nil {
			external, _ := router["external"].(map[string]any)
			r.Actions = strings.Replace(r.Actions, ":1025-65535)", ")", 1)                                     // row S-15
			r.Actions = strings.Replace(r.Actions, ")),", ")),set_field:"+text(external, "ip")+"->ip_src,", 1) // row S-25
			return w.viaNextHop(withLabel(r), router, w.tag(text(external, "network")))
		}
	case r.Table == 32 && r.Priority == 40500:
		ip, _ := r.Field("nw_dst")
		r.Actions = strings.Replace(r.Actions, "goto_table:", push(w.tagOf(ip))+"goto_table:", 1)
		if w.tunnelled(w.networkOf(ip)) { // row L-21
			r.Actions = strings.Replace(r.Actions, "goto_table:80", fmt.Sprintf("%soutput:%d", fromNowhere, intToTun), 1)
		}
	}
	return []ovs.Flow{r}, nil
}

// withLabel is row S-26: Snat-U commits a connection with the label of its sender.
func withLabel(r ovs.Flow) ovs.Flow {
	r.Actions = "resubmit(,24)," + strings.Replace(r.Actions, ")),", "),exec(move:NXM_NX_REG7[]->NXM_NX_CT_LABEL[0..31])),", 1)
	return r
}

// viaNextHop is row S-24: Snat-U names its router and goes on to the choice of a next hop. A rule of the router
// then tags the packet and sends it by the port that ONOS names.
func (w *wanted) viaNextHop(r ovs.Flow, router map[string]any, tag int) ([]ovs.Flow, error) {
	id := "0x" + strings.TrimLeft(strings.ReplaceAll(text(router, "mac"), ":", ""), "0")
	translate, port, _ := strings.Cut(r.Actions, "output:")
	r.Actions = translate + "set_field:" + id + "->metadata,resubmit(,88)"
	rules := w.arrivals(r, router)
	out, err := ovs.ParseFlow(fmt.Sprintf("table=%d, priority=200,metadata=%s actions=%s%soutput:%s", externalTable, id, push(tag), fromNowhere, port))
	return append(rules, out), err
}

// firstMemberTwice is row L-28: unless the number of members is a power of two, the lowest address has a
// second bucket.
func firstMemberTwice(group ovs.Flow) ovs.Flow {
	if members := ovs.TargetsOf(group.Actions); bits.OnesCount(uint(len(members))) > 1 {
		first := slices.MinFunc(members, func(a, b string) int { return netip.MustParseAddr(a).Compare(netip.MustParseAddr(b)) })
		group.Actions += " | set_field:" + first + "->ip_dst"
	}
	return group
}

// fromIntegration is row S-f: a gateway's br-tun sends to a VM only what comes from br-int.
func (w *wanted) fromIntegration(r ovs.Flow) ovs.Flow {
	return from(r, w.known.ports[flow.PortTunToInt])
}

// from restricts a rule to an input port.
func from(r ovs.Flow, port uint32) ovs.Flow {
	r.Match = append(slices.Clone(r.Match), fmt.Sprintf("in_port=%d", port))
	return r
}

// answerForVIP adds the answer for the VIP (row L-2) of each balancer that has a group.
func (w *wanted) answerForVIP(r ovs.Flow, lb map[string]any) ([]ovs.Flow, error) {
	network := text(lb, "networkId")
	arrival := "vlan_tci=0x0000/0x1fff"
	switch text(w.networks[network], "type") {
	case "FLAT":
	case "VLAN":
		arrival = fmt.Sprintf("dl_vlan=%d", w.tag(network))
	default:
		return []ovs.Flow{r}, nil // workers answer
	}
	answer, err := ovs.ParseFlow(fmt.Sprintf("table=31, priority=41000,arp,%s,arp_op=1,arp_tpa=%s actions=move:NXM_OF_ETH_SRC[]->NXM_OF_ETH_DST[],move:NXM_NX_ARP_SHA[]->NXM_NX_ARP_THA[],move:NXM_OF_ARP_SPA[]->NXM_OF_ARP_TPA[],set_field:2->arp_op,set_field:%[3]s->eth_src,set_field:%[3]s->arp_sha,set_field:%[2]s->arp_spa,IN_PORT",
		arrival, text(lb, "vip"), text(w.routerOf(lb), "mac")))
	return []ovs.Flow{r, answer}, err
}

// fromNowhere lets a packet go back to where it came from: a client and a member, or two
// VMs of tunnel networks, may both be behind br-tun.
const fromNowhere = "load:0xffff->NXM_OF_IN_PORT[],"

// tunnelled reports whether a network travels in tunnels.
func (w *wanted) tunnelled(network string) bool {
	kind := text(w.networks[network], "type")
	return kind != "" && kind != "FLAT" && kind != "VLAN"
}

// The numbers of br-int's ports to the outside and to br-tun, in all scenarios.
const intToExternal, intToTun = 10, 11

// arrivals are rows S-3 and S-19: a rule of the gateway's first table becomes one for
// each VLAN network of the router, that removes the tag, and one for packets without a
// tag if it has other networks.
func (w *wanted) arrivals(r ovs.Flow, router map[string]any) (rules []ovs.Flow) {
	networks := internal(router)
	untagged := false
	for _, id := range networks {
		if w.networks[id] == nil {
			continue // nobody knows how its packets travel
		}
		if tag := w.tag(id); tag == 0 {
			untagged = true
		} else {
			rules = append(rules, pop(r, tag))
		}
	}
	if untagged {
		r.Match = append(slices.Clone(r.Match), "vlan_tci=0x0000/0x1fff")
		rules = append(rules, r)
	}
	return rules
}

// tag is the VLAN id of a network; 0: none.
func (w *wanted) tag(network string) (id int) {
	n := w.networks[network]
	if text(n, "type") == "VLAN" {
		_, _ = fmt.Sscan(text(n, "segmentId"), &id)
	}
	return id
}

// tagOf is the VLAN id of the network that an address belongs to.
func (w *wanted) tagOf(ip string) int { return w.tag(w.networkOf(ip)) }

// networkOf is the network that an address belongs to.
func (w *wanted) networkOf(ip string) string {
	a, err := netip.ParseAddr(ip)
	if err != nil {
		return ""
	}
	for id, n := range w.networks {
		if p, err := netip.ParsePrefix(text(n, "cidr")); err == nil && p.Contains(a) {
			return id
		}
	}
	return ""
}

func push(tag int) string {
	if tag == 0 {
		return ""
	}
	return fmt.Sprintf("push_vlan:0x8100,set_field:%d->vlan_vid,", 0x1000|tag)
}

func pop(r ovs.Flow, tag int) ovs.Flow {
	if tag != 0 {
		r.Match = append(slices.Clone(r.Match), fmt.Sprintf("dl_vlan=%d", tag))
		r.Actions = "pop_vlan," + r.Actions
	}
	return r
}

func (w *wanted) byGroup(name string) map[string]any {
	name, _, _ = strings.Cut(strings.TrimPrefix(name, "G("), ")")
	return w.lbs[name]
}

func (w *wanted) routerAt(mac string) map[string]any {
	for _, router := range w.routers {
		if text(router, "mac") == mac {
			return router
		}
	}
	return nil
}

func (w *wanted) routerOf(lb map[string]any) map[string]any {
	for _, router := range w.routers {
		if slices.Contains(internal(router), text(lb, "networkId")) {
			return router
		}
	}
	return nil
}

// ranges is row L-12: a rule for the first port of a range becomes one for each
// mask of the range.
func ranges(r ovs.Flow, field string, lb map[string]any) ([]ovs.Flow, error) {
	value, ok := r.Field(field)
	if !ok {
		return []ovs.Flow{r}, nil
	}
	rules, _ := lb["rules"].([]any)
	for _, x := range rules {
		rule, _ := x.(map[string]any)
		min, _ := rule["portRangeMin"].(float64)
		max, _ := rule["portRangeMax"].(float64)
		if min == max || fmt.Sprint(min) != value || !r.Has(strings.ToLower(text(rule, "protocol"))) {
			continue
		}
		var out []ovs.Flow
		for _, mask := range masks(0, 1<<16, int(min), int(max)+1) {
			ported := r
			ported.Match = slices.Clone(r.Match)
			ported.Match[slices.Index(ported.Match, field+"="+value)] = field + "=" + mask
			out = append(out, ported)
		}
		return out, nil
	}
	return []ovs.Flow{r}, nil
}

// masks covers the numbers from min to end by halving the block from low to high.
func masks(low, high, min, end int) []string {
	switch {
	case end <= low || high <= min:
		return nil
	case min <= low && high <= end && high-low == 1:
		return []string{fmt.Sprint(low)}
	case min <= low && high <= end:
		return []string{fmt.Sprintf("0x%x/0x%x", low, 0x10000-(high-low))}
	}
	middle := (low + high) / 2
	return append(masks(low, middle, min, end), masks(middle, high, min, end)...)
}
