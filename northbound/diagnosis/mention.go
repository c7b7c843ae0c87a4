package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
)

// nameOfVM is lint.Name for the VM of a port.
func nameOfVM(subject model.Object, p *model.Port) lint.Mention {
	name, _ := model.CutPodPrefix(p.QualifiedVMName())
	vm := model.Ref{Kind: model.Kind(p.WorkloadKind()), Key: name}
	return lint.Mention{Ref: model.RefOf(p), Text: vm.NameFor(subject, p.Origin.Namespace)}
}

// nameOfNetwork is lint.Name for a network that may be missing.
func nameOfNetwork(db state.Snapshot, subject model.Object, id string) lint.Mention {
	return lint.Name(subject, cmp.Or(db.Network(id), &model.Network{ID: id}))
}

func mention(o model.Object, format string, args ...any) lint.Mention {
	return lint.Mention{Ref: model.RefOf(o), Text: fmt.Sprintf(format, args...)}
}

// listObjects is listing for related objects.
func listObjects(text string, objects []lint.Mention) lint.Findings {
	var names []string
	var related []model.Ref
	for _, m := range objects {
		names = append(names, m.Text)
		related = append(related, m.Ref)
	}
	return listing(text, names).Concerning(related...)
}

// listing returns a warning that ends with the first names in sorted order, or none without names.
func listing(text string, names []string) lint.Findings {
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	return lint.Found("%s%s", text, joinFirst(names, lint.MaxShown, ", "))
}

// joinFirst joins the first names and counts the rest, unless that is a single one.
func joinFirst(names []string, most int, separator string) string {
	if more := len(names) - most; more > 1 {
		names = append(names[:most:most], fmt.Sprintf("%d more", more))
	}
	return strings.Join(names, separator)
}
