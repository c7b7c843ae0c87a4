package team

import (
	"cmp"
	"iter"
	"slices"

	"kvnet/model"
	"kvnet/northbound/internal/defaults"
)

func (s *SecurityGroupSpec) directions() iter.Seq2[string, []Rule] {
	return func(yield func(string, []Rule) bool) {
		_ = yield(defaults.Ingress, s.Ingress) && yield(defaults.Egress, s.Egress)
	}
}

func (t Translator) translateGroup(r *Result, o *Object, spec *SecurityGroupSpec) {
	var rules []model.SecurityGroupRule
	for direction, written := range spec.directions() {
		for i, w := range written {
			rule := model.SecurityGroupRule{Direction: direction, RemoteIPPrefix: w.CIDR}
			if w.Protocol != "" {
				rule.Protocol = &w.Protocol
			}
			if w.Port != 0 {
				rule.PortRangeMin, rule.PortRangeMax = &w.Port, new(cmp.Or(w.EndPort, w.Port))
			}
			var peer Ref
			found := true
			switch {
			case w.Network != "":
				peer = Ref{KindNetwork, o.Namespace, w.Network}
				n := stored[*model.Network](t.DB, peer.ID())
				if found = n != nil; found {
					rule.RemoteIPPrefix = n.Prefix()
				}
			case w.SecurityGroup != "":
				peer = Ref{KindSecurityGroup, o.Namespace, w.SecurityGroup}
				found = peer == o.Ref || stored[*model.SecurityGroup](t.DB, peer.ID()) != nil
				rule.RemoteGroupID = new(peer.ID())
			}
			if found {
				rules = append(rules, rule)
			} else {
				r.fail(ReasonWaiting, "%s[%d] waits for %s", direction, i, peer)
			}
		}
	}
	r.store(defaults.Group(o.ID(), rules...))
}

// groupsOf returns the ids of the groups for a VM's port in a network. current are those that it has.
func (t Translator) groupsOf(namespace string, vm VM, network string, current []string) (ids []string) {
	for _, id := range current {
		// A stored group whose object is invalid, or went with its CustomResourceDefinition, keeps its VMs.
		ref, _ := RefOf(Key{model.KindSecurityGroup, id})
		if ref.Kind == KindSecurityGroup && ref.Namespace == namespace && stored[*model.SecurityGroup](t.DB, id) != nil &&
			specOf[*SecurityGroupSpec](t.Cluster.Get(ref)) == nil {
			return current
		}
	}
	var ingress, egress bool
	for _, o := range t.Cluster.List(KindSecurityGroup, namespace) {
		spec := specOf[*SecurityGroupSpec](o)
		if spec == nil || !spec.VMSelector.Matches(vm.Labels) {
			continue
		}
		ingress, egress = ingress || spec.Ingress != nil, egress || spec.Egress != nil
		if g := t.DB.Get(model.KindSecurityGroup, o.ID()); g == nil || o.Owns(g) {
			ids = append(ids, o.ID())
		}
	}
	if !ingress {
		ids = append(ids, defaults.IngressGroupID(network))
	}
	if !egress {
		ids = append(ids, defaults.EgressGroupID(network))
	}
	slices.Sort(ids)
	return ids
}
