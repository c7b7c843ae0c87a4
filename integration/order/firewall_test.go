package order

import (
	"net/netip"

	"kvnet/model"
)

var (
	groupIDs    = []string{"g0", "g1"}
	policyNames = []string{"p0", "p1", "p2"}
)

func (w *world) group() {
	g := &model.SecurityGroup{ID: pick(w, groupIDs...)}
	sometimes(w, &g.Salt, "salt")
	sometimes(w, &g.Log, model.LogDenied, model.LogAll)
	sometimes(w, &g.Audit, true)
	for range w.rnd.IntN(4) {
		like := w.firewallRule()
		r := like.In(pick(w, like.Families()...))
		if !r.RemoteIPPrefix.IsValid() && r.Peer.IsZero() {
			sometimes(w, &r.RemoteGroupID, new(pick(w, groupIDs...)))
			sometimes(w, &r.Cluster, r.RemoteGroupID == nil && !like.IsEgress())
		}
		g.Rules = append(g.Rules, *r)
	}
	w.put(g)
}

func (w *world) firewallPolicy() {
	p := &model.FirewallPolicy{
		Name: pick(w, policyNames...), Priority: pick[int32](w, 0, model.MaxFirewallPriority), Action: pick(w, model.FirewallAllow, model.FirewallDeny, model.FirewallPass),
	}
	sometimes(w, &p.Log, model.LogDenied, model.LogAll)
	sometimes(w, &p.NamedByPorts, true)
	if !p.NamedByPorts {
		sometimes(w, &p.Networks, []string{"n0"}, []string{"n1", "n2"})
		sometimes(w, &p.Ports, []model.MAC{w.portMAC(), w.portMAC()})
	}
	for range 1 + w.rnd.IntN(2) {
		p.Rules = append(p.Rules, w.firewallRule())
	}
	w.put(p)
}

func (w *world) firewallRule() model.FirewallRule {
	r := model.FirewallRule{Direction: pick(w, "ingress", "egress"), Protocol: pick(w, "", "TCP", "udp", "SCTP", "ICMP")}
	sometimes(w, &r.ID, "rule")
	if r.Protocol != "" && r.Protocol != "ICMP" {
		r.PortRangeMin = new(int32(80))
		r.PortRangeMax = new(pick[int32](w, 80, 82))
	}
	sometimes(w, &r.RemoteIPPrefix, w.prefixes()...)
	if p := r.RemoteIPPrefix; p.IsValid() {
		sometimes(w, &r.Except, []netip.Prefix{netip.PrefixFrom(p.Addr(), p.Bits()+2)})
	} else {
		sometimes(w, &r.EtherType, "IPv4", "IPv6")
		sometimes(w, &r.Peer, model.PeerSelector{Namespaces: pick(w, model.AllNamespaces, model.SameNamespace, "env=prod"), VMs: pick(w, "", "app=web")})
	}
	return r
}
