package golden

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"kvnet/integration/ovs"
	"kvnet/model"
	"kvnet/southbound/flow"
)

// ONOS translates the packets of balancers by rules, and kvnet by conntrack (rows L-11 and L-20 of
// docs/develop/onos-differences.md). So their rules have nothing in common but what they are for, and that is
// compared: which members a VIP leads to, who may answer, and by which floating IP.

var (
	peerOf    = regexp.MustCompile(`set_field:([0-9a-f:]+)->eth_dst`)
	toSlots   = regexp.MustCompile(`load:(0x\w+)->NXM_NX_REG1\[\],.*goto_table:51$`)
	newSource = regexp.MustCompile(`set_field:([0-9.]+)->ip_src`)
)

// purposes puts what the rules of balancers are for in the place of these rules. Those of a
// removed member stay in kvnet as long as its VM runs, and don't count.
func (w *wanted) purposes(state State) State {
	members := map[string]bool{}
	for _, lb := range w.lbs {
		if !serves(lb) {
			continue // ONOS has a rule for each port of a member, and so none
		}
		list, _ := lb["members"].([]any)
		for _, m := range list {
			members[fmt.Sprint(m)] = true
		}
	}
	out := State{}
	for device, rules := range state {
		rules = withoutWorkersChoice(rules)
		targets := map[string]string{}
		for _, r := range rules {
			if name, ok := r.Field("group"); ok && r.Table == groupTable && strings.HasPrefix(r.Actions, "select") {
				targets[name] = strings.Join(ovs.TargetsOf(r.Actions), " ")
			}
		}
		said := map[string]bool{}
		for _, r := range rules {
			text, ofBalancer := w.purpose(r, targets, members)
			switch {
			case !ofBalancer:
				out[device] = append(out[device], r)
			case text != "" && !said[text]:
				said[text] = true
				out[device] = append(out[device], ovs.Flow{Table: groupTable, Actions: text})
			}
		}
	}
	return out
}

// withoutWorkersChoice removes the rules and groups by which a worker chooses members. ONOS balances only on gateways.
func withoutWorkersChoice(rules []ovs.Flow) []ovs.Flow {
	chooses := func(r ovs.Flow) bool { return r.Table == int(flow.TableBalance) }
	if !slices.ContainsFunc(rules, chooses) {
		return rules
	}
	return slices.DeleteFunc(slices.Clone(rules), func(r ovs.Flow) bool { return chooses(r) || r.Table == groupTable })
}

// serves reports whether a balancer has a rule with a protocol that can be balanced.
func serves(lb map[string]any) bool {
	rules, _ := lb["rules"].([]any)
	return slices.ContainsFunc(rules, func(r any) bool {
		rule, _ := r.(map[string]any)
		return slices.Contains([]string{"TCP", "UDP", "ICMP"}, strings.ToUpper(text(rule, "protocol")))
	})
}

// purpose says what a rule of a balancer is for; empty: for what the other side has no rule. known
// is false if it is none, or an answer to ARP, which both have.
func (w *wanted) purpose(r ovs.Flow, targets map[string]string, members map[string]bool) (text string, known bool) {
	source, _ := r.Field("nw_src")
	target, _ := r.Field("nw_dst")
	port, _ := r.Field("tp_dst")
	_, group, toGroup := strings.Cut(r.Actions, "group:")
	if m := toSlots.FindStringSubmatch(r.Actions); m != nil { // which have the members of the group
		id, err := strconv.ParseUint(m[1], 0, 32)
		group, toGroup = strconv.FormatUint(id, 10), err == nil
	}
	if r.Has("tcp_flags=+syn-ack") && strings.HasSuffix(r.Actions, "load:0x1->NXM_NX_REG1[],goto_table:250") {
		toGroup = true // it refuses where ONOS has an empty group (row L-27)
	}
	_, mac := r.Field("dl_src")
	peer := peerOf.FindStringSubmatch(r.Actions)
	switch {
	case r.Table == groupTable:
		name, _ := r.Field("group")
		if !strings.HasPrefix(r.Actions, "select") {
			return "", true
		}
		return "a group for " + targets[name], true
	case r.Table == 32 && toGroup:
		if w.known.floating[target] || r.Has("tcp_flags=-syn-rst") {
			return "", true
		}
		protocol := slices.IndexFunc([]string{"tcp", "udp", "icmp"}, r.Has)
		return fmt.Sprintf("%s, protocol %d, port %q leads to %s", target, protocol, port, targets[group]), true
	case r.Table == 31 && r.Priority == 41500 && mac, r.Table == 30 && source != "":
		if !members[source] {
			return "", true
		}
		return source + " answers", true
	case r.Table == 31 && r.Priority == 41500 && w.known.floating[target]:
		return target + " leads inside", true
	case r.Table == 32 && (r.Priority == 41500 || r.Priority == 40400) && peer != nil: // ONOS's Lb-FU
		return newSource.FindStringSubmatch(r.Actions)[1] + " leaves to " + peer[1], true
	case r.Table == 31 && r.Priority == 41700 && peer != nil:
		return source + " leaves to " + peer[1], true
	case r.Table == 0 && r.Priority == 33000, r.Table == 10 && r.Priority == 41500, r.Table == 30 && r.Priority != 0, r.Table == 33 && r.Priority != 0, r.Table == 51, r.Table == 52,
		r.Table == 31 && r.Priority >= 41400 && r.Priority < 42000, r.Table == 32 && (r.Priority > 41000 || r.Priority == 40509 || r.Priority == 40640 || r.Priority == 40650):
		return "", true
	}
	return "", false
}

// waysToMembers adds Snat-P and Snat-T for the members of balancers, which kvnet has without SNAT
// too. ONOS's groups say who is reached, and its Lb-T how.
func (w *wanted) waysToMembers(onos, want State) error {
	for device, rules := range onos {
		for _, r := range rules {
			if r.Table == 0 && r.Priority == 33000 {
				r.Priority = 30000
				if err := add(want, device, "%s", w.fromIntegration(r)); err != nil {
					return err
				}
			}
			if r.Table != groupTable {
				continue
			}
			name, _ := r.Field("group")
			lb := w.byGroup(name)
			network := text(lb, "networkId")
			out := push(w.tag(network)) + "goto_table:80"
			if w.tunnelled(network) {
				out = fmt.Sprintf("%soutput:%d", fromNowhere, intToTun)
			}
			for _, m := range regexp.MustCompile(`set_field:([0-9a-f:]+)->eth_dst,set_field:([0-9.]+)->ip_dst`).FindAllStringSubmatch(r.Actions, -1) {
				err := add(want, device, "table=32, priority=40500,ip,dl_src=%s,nw_dst=%s actions=set_field:%s->eth_dst,%s", text(w.routerOf(lb), "mac"), m[2], m[1], out)
				if err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// add adds a rule to a device, unless it is there.
func add(want State, device model.DPID, format string, args ...any) error {
	r, err := ovs.ParseFlow(fmt.Sprintf(format, args...))
	if err != nil {
		return err
	}
	slices.Sort(r.Match)
	if !slices.ContainsFunc(want[device], func(o ovs.Flow) bool { return o.String() == r.String() }) {
		want[device] = append(want[device], r)
	}
	return nil
}
