package isolation

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// tally counts what became of the frames of each class. A frame is in several classes.
type tally map[string]counts

const (
	toOwnRouter    = "to the tenant's own router"
	routedLocally  = "routed by a worker to itself"
	routedRemotely = "routed by a worker to another"
	balanced       = "balanced by workers"
	expiring       = "TTL 1"
	fromRouterNode = "to a router on the sender's node"
	toRouterNode   = "for a floating IP on its router's node"
	twoGateways    = "for an address of another gateway"
)

type counts struct {
	delivered, dropped int // frames that reached a VM, or none
	leaked, lost       int // frames with an unexpected copy, or without an expected one
}

func (t tally) add(f *draft, expected, seen []string) {
	origin := "from " + f.lan
	switch {
	case f.vtep.vni != 0:
		origin = f.fabricClass()
	case f.pod != nil:
		origin = "from a pod"
	case f.vm != nil:
		origin = "from " + f.network.kind
		if f.network.isTunnel() {
			origin += map[bool]string{true: " on br-int", false: " on a tenant bridge"}[f.vm.bridge == "br-int"]
		}
	}
	classes := []string{"all", "shape: " + f.shape, "forgery: " + f.forgery, origin}
	if r := f.network.router; r != nil && f.dst == r.mac {
		classes = append(classes, toOwnRouter)
		if f.vm != nil && f.vm.worker == r.gateway {
			classes = append(classes, fromRouterNode)
		}
		if g := f.gatewayOf(f.dstIP); g != "" && g != r.gateway {
			classes = append(classes, twoGateways)
		}
		for _, n := range where(f.networks, func(n *network) bool { return n.router == r && n != f.network && n.isTunnel() }) {
			if n.member != nil && f.dstIP == n.address(vipHost) && f.vm != nil && f.network.isTunnel() {
				classes = append(classes, balanced)
			}
			if to := f.owner(n, f.dstIP); to != nil && f.vm != nil && f.network.isTunnel() {
				classes = append(classes, map[bool]string{true: routedLocally, false: routedRemotely}[to.worker == f.vm.worker])
			}
		}
	}
	if p := f.withFloatingIP(f.dstIP); p != nil && p.worker == p.network.router.gateway {
		classes = append(classes, toRouterNode)
	}
	if f.isIP() && f.expires() {
		classes = append(classes, expiring)
	}
	if f.isIPv6 {
		classes = append(classes, f.classes6()...)
	}
	if class := f.peeringClass(); class != "" {
		classes = append(classes, class)
	}
	for _, class := range slices.Concat(classes, f.policyClasses(expected), f.selectorClasses(expected)) {
		c := t[class]
		if slices.ContainsFunc(seen, func(s string) bool { return strings.HasPrefix(s, vmPrefix) }) {
			c.delivered++
		} else {
			c.dropped++
		}
		c.leaked += min(1, len(without(seen, expected)))
		c.lost += min(1, len(without(expected, seen)))
		t[class] = c
	}
}

func (d *draft) classes6() (classes []string) {
	if d.vm == nil {
		return nil
	}
	if d.wrapping != plain {
		classes = append(classes, string(d.wrapping))
	}
	return append(classes, d.network.mode.class())
}

func (m ipv6Mode) class() string { return "from a VM with " + cmp.Or(string(m), "only IPv4") }

// gaps describes the classes of frames that prove little, because they are missing, or were always
// delivered or always dropped.
func (t tally) gaps() []string {
	both := []string{toOwnRouter, routedLocally, routedRemotely, balanced, expiring, "forgery: " + honest, "forgery: allowed address", "from FLAT", "from VLAN", "from " + external}
	both = append(both, fromRouterNode, toRouterNode, twoGateways)
	for _, lan := range lans {
		both = append(both, "from "+lan)
	}
	for _, kind := range []string{"VXLAN", "GRE", "GENEVE"} {
		both = append(both, "from "+kind+" on a tenant bridge", "from "+kind+" on br-int")
	}
	dropped := []string{"shape: " + otherType, "shape: " + routedAnywhere, "shape: " + toPod, "shape: " + fromPodAddress}
	shapes, forgeries := new(topology).variations()
	for _, s := range shapes {
		if !slices.Contains(dropped, "shape: "+s.name) {
			both = append(both, "shape: "+s.name)
		}
	}
	for _, f := range forgeries {
		dropped = append(dropped, "forgery: "+f.name)
	}
	return slices.Concat(t.require(both, dropped), t.policyGaps(), t.peeringGaps(false), t.selectorGaps(false), t.distributionGaps())
}

// gaps6 is gaps for IPv6. Few hosts may send some of the messages, and few VMs receive them.
func (t tally) gaps6() []string {
	both := []string{toOwnRouter, routedLocally, routedRemotely, balanced, expiring, "from " + external,
		modeDHCPv6.class(), modeSLAAC.class(), modeExternal.class(), string(behindOptions), string(behindChain), string(atomicFragment)}
	dropped := []string{ipv4Only.class(), string(firstFragment), string(cutOptions), string(cutMessage)}
	shapes6, forgeries6 := (&topology{isIPv6: true}).variations()
	for _, s := range shapes6 {
		if slices.Contains([]string{routedAnywhere, "router solicitation", "redirect", "DHCPv6 request", "DHCPv6 response"}, s.name) {
			dropped = append(dropped, "shape: "+s.name)
		} else {
			both = append(both, "shape: "+s.name)
		}
	}
	for _, f := range forgeries6 {
		dropped = append(dropped, "forgery: "+f.name)
	}
	return slices.Concat(t.require(both, dropped), t.policyGaps(), t.peeringGaps(true), t.selectorGaps(true))
}

// require wants dropped frames in all classes, and delivered ones too in those of both.
func (t tally) require(both, dropped []string) (gaps []string) {
	for _, class := range slices.Concat(both, dropped) {
		if c := t[class]; c.dropped == 0 || c.delivered == 0 && slices.Contains(both, class) {
			gaps = append(gaps, fmt.Sprintf("%q is not covered: %d frames delivered, %d dropped", class, c.delivered, c.dropped))
		}
	}
	return gaps
}

func (t tally) String() string {
	var b strings.Builder
	const row = "%-40s %9v %9v %9v %9v\n"
	fmt.Fprintf(&b, row, "", "delivered", "dropped", "leaked", "lost")
	for _, class := range slices.Sorted(maps.Keys(t)) {
		c := t[class]
		fmt.Fprintf(&b, row, class, c.delivered, c.dropped, c.leaked, c.lost)
	}
	return b.String()
}
