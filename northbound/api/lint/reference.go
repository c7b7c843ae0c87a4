package lint

import (
	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/model/state"
)

// Reference is a field of one object that names another.
type Reference struct {
	Field string // as in REST
	Kind  model.Kind
	Key   string
}

// References returns the networks and routers that a router, floating IP or load balancer names.
func References(o model.Object) (out []Reference) {
	switch x := o.(type) {
	case *model.Router:
		for _, id := range x.Internal {
			out = append(out, Reference{"internal", model.KindNetwork, id})
		}
		if x.External != nil {
			out = append(out, Reference{"external.network", model.KindNetwork, x.External.NetworkID})
		}
	case *model.FloatingIP:
		out = append(out, Reference{"routerName", model.KindRouter, x.RouterName})
	case *model.LoadBalancer:
		out = append(out, Reference{"networkId", model.KindNetwork, x.NetworkID})
	}
	return out
}

// missing warns if the object that a field names does not exist.
func missing(db state.Snapshot, r Reference) Findings {
	if db.Get(r.Kind, r.Key) != nil {
		return nil
	}
	return Absent(r)
}

// Absent returns the finding for a reference to an object that does not exist.
func Absent(r Reference) Findings {
	target := model.Ref{Kind: r.Kind, Key: r.Key}
	return Found("{%s}: there is no %s yet", r.Field, target).CausedBy(target, "")
}

func missingReferences(db state.Snapshot, o model.Object) (out Findings) {
	for _, r := range References(o) {
		out = append(out, missing(db, r)...)
	}
	return out
}

func missingForPort(db state.Snapshot, p *model.Port) (out Findings) {
	for _, id := range p.SecurityGroups {
		out = append(out, missing(db, Reference{"securityGroups", model.KindSecurityGroup, id})...)
	}
	return append(out, missing(db, Reference{"networkId", model.KindNetwork, p.NetworkID})...)
}

// groupsOfOtherNamespaces finds a name that was missed in the copy of another tenant's file.
func groupsOfOtherNamespaces(p *model.Port) (out Findings) {
	own := defaults.Namespace(p.NetworkID)
	if own == "" || p.Origin != (model.Origin{}) {
		return nil
	}
	for _, id := range p.SecurityGroups {
		if other := defaults.Namespace(id); other != "" && other != own {
			out.Add("{securityGroups}: %s belongs to namespace %s, which then decides who reaches this port of namespace %s; "+
				"use a group of its own, or one without a namespace", model.Shown(id), model.Shown(other), model.Shown(own))
		}
	}
	return out
}

func missingRemoteGroups(db state.Snapshot, g *model.SecurityGroup) (out Findings) {
	for _, l := range g.Lists() {
		if l.Group != "" && l.Group != g.ID && db.SecurityGroup(l.Group) == nil {
			out.Add("{remoteGroupId}: there is no security group %s yet", model.Shown(l.Group))
		}
	}
	return out.At("rules")
}
