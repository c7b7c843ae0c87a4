package lint

import (
	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/model/relation"
	"kvnet/model/state"
)

// Absent returns the finding for a reference to an object that does not exist.
func Absent(r relation.Reference) Findings {
	return Found("{%s}: there is no %s yet", r.Field, r.Ref).CausedBy(r.Ref, "")
}

// missing warns of the objects that one of a kind requires, and that do not exist.
func missing[T model.Object](db state.Snapshot, o model.Object) (out Findings) {
	if _, ok := o.(T); ok {
		for _, r := range relation.Missing(db, o) {
			out = append(out, Absent(r)...)
		}
	}
	return out
}

// groupsOfOtherNamespaces finds a name that was missed in the copy of another tenant's file.
func groupsOfOtherNamespaces(db state.Snapshot, p *model.Port) (out Findings) {
	own := defaults.NamespaceOf(db, p)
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
	for _, r := range relation.Missing(db, g) {
		out.Add("{%s}: there is no %s yet", r.Field, r.Ref)
	}
	return out.At("rules")
}
