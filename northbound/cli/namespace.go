package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/internal/defaults"
)

// Namespaced reports whether objects of the kind can belong to a namespace.
func (k *Kind) Namespaced() bool {
	return slices.Contains([]*Kind{networks, securityGroups, routers, ports, loadBalancers, floatingIPs, addresses, events}, k)
}

// namespace returns the namespace of a row of a namespaced kind, or "" if it has none.
func (r row) namespace() string {
	switch v := r.value.(type) {
	case api.Port:
		return portNamespace(v)
	case address:
		return defaults.Namespace(v.Network)
	case api.PastEvent:
		if v.Kind != model.KindPort {
			return defaults.Namespace(v.Key)
		}
		var p api.Port
		_, _ = json.Unmarshal(v.Old, &p), json.Unmarshal(v.New, &p) // one of the two may be absent
		return portNamespace(p)
	}
	return defaults.Namespace(r.key)
}

func portNamespace(p api.Port) string {
	return cmp.Or(text(p.VMNamespace), defaults.Namespace(text(p.NetworkID)))
}

// inNamespace returns the rows of the session's namespace. They also get their names without it as aliases.
func (s Session) inNamespace(k *Kind, rows []row) []row {
	if s.Namespace == "" || !k.Namespaced() {
		return rows
	}
	rows = slices.DeleteFunc(rows, func(r row) bool { return r.namespace() != s.Namespace })
	for i, r := range rows {
		if name, ok := strings.CutPrefix(r.key, s.Namespace+"/"); ok {
			rows[i].aliases = slices.Concat([]string{name}, r.aliases)
		}
	}
	return rows
}

// scope ends a message about a list that the session's namespace has narrowed.
func (s Session) scope(k *Kind) string {
	if s.Namespace == "" || !k.Namespaced() {
		return ""
	}
	return " in namespace " + printable(s.Namespace)
}

// namespaceHint ends the error for a name that some rows have only behind a namespace. A command never picks one of
// them, because the name may be meant for an object that is gone.
func namespaceHint(rows []row, name string) string {
	var candidates []string
	for _, r := range rows {
		for _, full := range append([]string{r.key}, r.aliases...) {
			if _, short, ok := strings.Cut(full, "/"); ok && short == name {
				candidates = append(candidates, printable(model.Shown(full)))
			}
		}
	}
	slices.Sort(candidates)
	candidates = slices.Compact(candidates)
	if more := len(candidates) - maxNamed; more > 0 {
		candidates = append(candidates[:maxNamed], fmt.Sprintf("%d more", more))
	}
	switch len(candidates) {
	case 0:
		return ""
	case 1:
		return "; did you mean " + candidates[0] + "?"
	}
	return "; use one of these names: " + strings.Join(candidates, ", ")
}

// lines is Kind.lines, with a first column for the namespace if the session asks for all of them.
func (s Session) lines(k *Kind, rows []row) [][]string {
	lines := k.lines(s.Format, rows)
	if s.AllNamespaces && k.Namespaced() {
		lines[0] = slices.Insert(lines[0], 0, "NAMESPACE")
		for i, r := range rows {
			lines[i+1] = slices.Insert(lines[i+1], 0, cmp.Or(r.namespace(), none))
		}
	}
	return lines
}

// qualifiedEnd adds the session's namespace to an end of a trace that is a name without one.
func (s Session) qualifiedEnd(end string) string {
	_, notIP := netip.ParseAddr(end)
	_, notMAC := model.ParseMAC(end)
	if s.Namespace == "" || notIP == nil || notMAC == nil || end == "outside" || strings.Contains(end, "/") {
		return end
	}
	return defaults.ID(s.Namespace, end)
}
