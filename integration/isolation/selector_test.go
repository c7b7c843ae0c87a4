package isolation

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"kvnet/cluster/store"
	"kvnet/integration/internal/testbed"
	"kvnet/integration/internal/unchecked"
	"kvnet/model"
	"kvnet/model/state"
)

// This file draws namespaces, labels and the rules that select by them. Each router's tenant is a namespace of its name, and
// has guests. Only Kubernetes sets these fields, so they go straight into the store.

var (
	envs = []string{"dev", "prod"}
	apps = []string{"web", "db"}
)

func selectorClasses(isIPv6 bool) []string {
	classes := []string{inOwnNetwork, behindRouter, behindPeering, seenOutside, atService, withoutConsent}
	if isIPv6 {
		return classes
	}
	return append(classes, atFloatingIP)
}

// drawLabels gives tenants with equal addresses equal labels too.
func (t *topology) drawLabels(d dice) {
	t.envs = map[string]string{}
	for _, r := range t.routers {
		t.envs[r.name] = pick(d, envs)
	}
	for _, p := range t.ports {
		p.labels = labels{namespace: pick(d, t.routers).name, app: pick(d, []string{apps[0], apps[0], apps[1], apps[1], ""})}
		if d.oneIn(12) || len(p.macs()) > 1 { // a port from Kubernetes would need grantedMacs
			p.labels = labels{}
		} else if r := p.network.router; r != nil && !d.oneIn(4) {
			p.namespace = r.name
		}
	}
	for i := range t.peerings {
		t.peerings[i].discoverable = d.oneIn(2)
	}
}

func drawSelector(d dice) *selector {
	return &selector{env: pick(d, append([]string{""}, envs...)), app: pick(d, append([]string{"", ""}, apps...))}
}

// drawSelectorRules replaces the policies, and the groups of most ports. The policies are for one UDP port, so that the groups
// decide about the other. Each Allow lets pass what only it can.
func (t *topology) drawSelectorRules(d dice) {
	var groups []*group
	for i := range 8 {
		g := &group{id: fmt.Sprint("selector", i), log: pick(d, logSettings)}
		g.rules = []rule{{direction: egress}, {direction: ingress, peer: drawSelector(d)}}
		if i%3 == 2 {
			g.rules = []rule{{direction: ingress}, {direction: egress, peer: drawSelector(d)}}
		}
		g.rules6 = g.rules
		groups = append(groups, g)
	}
	t.groups = append(t.groups, groups...)
	for _, p := range t.ports {
		if p != t.portsOf(p.network)[0] && !d.oneIn(4) {
			p.groups = []*group{pick(d, groups)}
		}
	}
	t.policies = nil
	for i := range 12 {
		x := policy{name: fmt.Sprint("selector-", i), priority: 1 + d.IntN(3), action: []action{deny, deny, allow, pass}[i%4], log: pick(d, logSettings)}
		for _, n := range d.Perm(len(t.networks))[:6] {
			x.networks = append(x.networks, t.networks[n].id)
		}
		peer := drawSelector(d)
		if i%5 == 4 {
			peer.env, peer.sameNamespace = "", true
		}
		x.rules = []policyRule{{direction: []string{egress, ingress, egress}[i%3], protocol: "udp", low: udpPorts[0], high: udpPorts[0], peer: peer}}
		t.policies = append(t.policies, x)
	}
}

// swapPeerings ends one peering, and begins another.
func (t *topology) swapPeerings() {
	for i, x := range t.peerings {
		switch {
		case x.router == spoke && x.peer == "copy":
			theirs, _ := t.entry(x.peer, x.router)
			t.peerings[i].key = theirs.key
		case x.router == spoke && x.peer == hub:
			t.peerings[i].key = "ended-peering"
		}
	}
}

// checkSelectors comes last, because it changes the topology.
func (w *world) checkSelectors(d dice, t *topology, count int, total, total6 tally) {
	former := t.policies
	t.drawLabels(d)
	t.drawSelectorRules(d)
	for round := range 2 {
		if round > 0 {
			t.drawLabels(d)
			t.swapPeerings()
		}
		w.storeSelectors(t, former, round)
		w.check(d, t, drawForSelectors, count/4, total)
		w.check(d, t.inIPv6(), drawForSelectors, count/4, total6)
	}
}

// storeSelectors returns when the labels and rules are in force. A marker's new allowed address shows that.
func (w *world) storeSelectors(t *topology, former []policy, round int) {
	sender := w.markers[slices.IndexFunc(w.markers, func(m marker) bool { return m.vm != nil && m.vm.network.cidr.Contains(m.dstIP) })]
	sender.srcIP = sender.vm.network.address(virtualHost + round)
	w.must(unchecked.Edit(w.ctx, w.Server, func(st *store.Store, db *state.DB) error {
		now := db.Snapshot()
		marked := *now.Port(model.MAC(sender.vm.mac))
		marked.AllowedAddresses = append(slices.Clone(marked.AllowedAddresses), netip.PrefixFrom(sender.srcIP, 32))
		var writes []store.Write
		for _, x := range former {
			if old := now.FirewallPolicy(x.name); old != nil {
				writes = append(writes, store.Write{Old: old})
			}
		}
		for _, o := range append(t.labelled(now), &marked) {
			writes = append(writes, store.Write{Old: now.Get(o.Kind(), o.Key()), New: o})
		}
		for i := range writes {
			if _, err := st.Put(w.ctx, writes[i:i+1]); err != nil {
				return err
			}
		}
		return nil
	}))
	w.must(testbed.WaitComplete(w.ctx, w.Server, w.Nodes()...))
	w.markers = append(w.markers, sender)
	w.waitForBindings()
	w.waitUntilInForce()
}

// labelled returns the objects that namespaces, labels and selectors add or change.
func (t *topology) labelled(now state.Snapshot) (objects []model.Object) {
	for _, g := range where(t.groups, func(g *group) bool { return strings.HasPrefix(g.id, "selector") }) {
		stored := &model.SecurityGroup{ID: g.id, Name: g.id, Log: model.LogMode(g.log)}
		for _, r := range g.rules {
			for _, f := range model.Families {
				stored.Rules = append(stored.Rules, model.SecurityGroupRule{Direction: r.direction, EtherType: new(f.String()), Peer: r.peer.stored()})
			}
		}
		objects = append(objects, stored)
	}
	for _, x := range t.policies {
		r := x.rules[0]
		objects = append(objects, &model.FirewallPolicy{
			Name: x.name, Priority: int32(x.priority), Action: model.FirewallAction(x.action), Networks: x.networks, Log: model.LogMode(x.log),
			Rules: []model.FirewallRule{{Direction: r.direction, Protocol: "UDP", PortRangeMin: new(int32(r.low)), Peer: r.peer.stored()}},
		})
	}
	for _, p := range t.ports {
		objects = append(objects, t.labelledPort(p, *now.Port(model.MAC(p.mac))))
	}
	for _, r := range t.routers {
		next := *now.Router(r.name)
		next.Origin.Namespace, next.Peerings = r.name, slices.Clone(next.Peerings)
		for i, x := range t.peeringsOf(r) {
			next.Peerings[i].Key, next.Peerings[i].Discoverable = x.key, x.discoverable
		}
		objects = append(objects, &next)
	}
	for _, n := range where(t.networks, func(n *network) bool { return n.member != nil }) {
		for lb := range now.LoadBalancersByNetwork(n.id) {
			next := *lb
			next.Origin.Namespace = n.router.name
			objects = append(objects, &next)
		}
	}
	return objects
}

func (t *topology) labelledPort(p *port, next model.Port) *model.Port {
	next.Origin.Namespace, next.Labels, next.SecurityGroups = p.namespace, nil, nil
	if p.namespace != "" {
		next.Labels = &model.PortLabels{Namespace: model.Labels{"env": t.envs[p.namespace]}}
	}
	if p.app != "" {
		next.Labels.VM = model.Labels{"app": p.app}
	}
	for _, g := range p.groups {
		next.SecurityGroups = append(next.SecurityGroups, g.id)
	}
	slices.Sort(next.SecurityGroups)
	return &next
}

func (s *selector) stored() (out model.PeerSelector) {
	switch {
	case s == nil:
		return out
	case s.sameNamespace:
		out.Namespaces = model.SameNamespace
	case s.env != "":
		out.Namespaces = "env=" + s.env
	}
	if s.app != "" {
		out.VMs = "app=" + s.app
	}
	out.Namespaces = cmp.Or(out.Namespaces, model.AllNamespaces)
	return out
}

// dependsOnWay reports whether a frame would have another fate if selectors missed one way to their VMs.
func (d *draft) dependsOnWay(way string, expected []string) bool {
	other := *d.topology
	other.blindTo = way
	return !slices.Equal(other.expect(d.frame), expected)
}

func (d *draft) selectorClasses(expected []string) []string {
	if d.envs == nil || d.wrapping.isFragment() {
		return nil
	}
	return where(selectorClasses(d.isIPv6), func(way string) bool { return d.dependsOnWay(way, expected) })
}

// drawForSelectors mostly looks for a frame of one class.
func drawForSelectors(d dice, t *topology) (f *draft) {
	const attempts = 200
	wanted := pick(d, selectorClasses(t.isIPv6))
	shapes, forgeries := t.variations()
	if wanted == behindPeering || wanted == withoutConsent {
		shapes = peeringShapes
	}
	for range attempts {
		if f = drawFrameOf(d, t, shapes, forgeries); d.oneIn(attempts) || f.dependsOnWay(wanted, t.expect(f.frame)) {
			break
		}
	}
	return f
}

func (t tally) selectorGaps(isIPv6 bool) (gaps []string) {
	for _, class := range selectorClasses(isIPv6) {
		if t[class].delivered+t[class].dropped == 0 {
			gaps = append(gaps, fmt.Sprintf("%q decided no frame", class))
		}
	}
	return gaps
}
