package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/northbound/api"
)

// Namespaced reports whether objects of the kind can belong to a namespace.
func (k *Kind) Namespaced() bool {
	return slices.Contains([]*Kind{networks, securityGroups, routers, ports, loadBalancers, floatingIPs, addresses, events}, k)
}

// namespace returns the namespace of a row of a namespaced kind, or "" if it has none.
func (r row) namespace() string {
	switch v := r.value.(type) {
	case api.Port:
		return namespaceOf(nil, &v)
	case address:
		return defaults.Namespace(v.Network)
	case api.PastEvent:
		if v.Kind != model.KindPort {
			return cmp.Or(defaults.Namespace(v.Key), r.inherited)
		}
		return namespaceOf(nil, new(objectOf[api.Port](v)))
	}
	return cmp.Or(defaults.Namespace(r.key), r.inherited)
}

// namespaceOf is defaults.NamespaceOf for an object of a file or a response, which may be nil. Only a floating IP needs db.
func namespaceOf(db defaults.Objects, body any) string {
	if body == nil {
		return ""
	}
	o := modelOf(body)
	if p, ok := body.(*api.Port); ok {
		model.SetOrigin(o, model.Origin{Namespace: text(p.VMNamespace)})
	}
	return defaults.NamespaceOf(db, o)
}

// objectOf returns the object that an event is about.
func objectOf[T any](e api.PastEvent) (o T) {
	_, _ = json.Unmarshal(e.Old, &o), json.Unmarshal(e.New, &o) // one of the two may be absent
	return o
}

// inheritNamespaces gives floating IPs and load balancers the namespace of defaults.NamespaceOf. Their events follow them.
func (s Session) inheritNamespaces(ctx context.Context, rows []row) error {
	db := onServer(ctx, s.Client)
	for i, r := range rows {
		key, value := r.key, r.value
		if e, ok := value.(api.PastEvent); ok && e.Kind == model.KindFloatingIP {
			key, value = e.Key, objectOf[api.FloatingIP](e)
		} else if ok && e.Kind == model.KindLoadBalancer {
			key, value = e.Key, objectOf[api.LoadBalancer](e)
		}
		switch v := value.(type) {
		case api.LoadBalancer:
			rows[i].inherited = defaults.NamespaceOf(db, &model.LoadBalancer{Name: key, NetworkID: text(v.NetworkID)})
		case api.FloatingIP:
			fixed, _ := netip.ParseAddr(text(v.FixedIP)) // it may have none
			rows[i].inherited = defaults.NamespaceOf(db, &model.FloatingIP{ID: key, RouterName: text(v.RouterName), FixedIP: fixed})
		}
		if db.err != nil {
			return db.err
		}
	}
	return nil
}

// namesakeWarnings says whose object a name means if another namespace has one of that name, because the user may
// have forgotten -n.
func (s Session) namesakeWarnings(ctx context.Context, k *Kind, rows []row, names []string) (warnings []string, err error) {
	if s.Namespace != "" || !k.Namespaced() {
		return nil, nil
	}
	index, byLocalName := indexOf(rows), map[string][]row{}
	for _, r := range rows {
		namespace := defaults.Namespace(r.key)
		for _, local := range []string{strings.TrimPrefix(r.key, namespace+"/"), strings.TrimSuffix(r.key, qualifiedID("", ""))} {
			if r.key == qualifiedID(namespace, local) {
				byLocalName[local] = append(byLocalName[local], r)
			}
		}
	}
	for _, name := range dedup.List(names) {
		meant, others := index.named(name), byLocalName[name]
		if len(meant) != 1 || meant[0].key != name || len(others) == 0 {
			continue
		}
		if err := s.inheritNamespaces(ctx, meant); err != nil {
			return nil, err
		}
		namespace := meant[0].namespace()
		var keys []string
		for _, r := range others {
			if r.namespace() != namespace {
				keys = append(keys, printable(model.Shown(r.key)))
			}
		}
		if len(keys) == 0 {
			continue
		}
		owner := "no namespace"
		if namespace != "" {
			owner = "namespace " + printable(model.Shown(namespace))
		}
		warnings = append(warnings, fmt.Sprintf("%s belongs to %s; for another of that name, use -n or its id: %s",
			objectID{k, name}, owner, firstNames(keys)))
	}
	return warnings, nil
}

// firstNames joins some names, and counts the rest if that is shorter.
func firstNames(names []string) string {
	if more := len(names) - maxNamed; more > 1 {
		names = append(names[:maxNamed:maxNamed], fmt.Sprintf("%d more", more))
	}
	return strings.Join(names, ", ")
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
			rows[i].local = name
		}
		if p, ok := r.value.(api.Port); ok && defaults.Namespace(text(p.VMName)) == s.Namespace {
			rows[i].aliases = append(rows[i].aliases, strings.TrimPrefix(text(p.VMName), s.Namespace+"/"))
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
	candidates := qualifiedNames(rows, name)
	switch len(candidates) {
	case 0:
		return ""
	case 1:
		return "; did you mean " + candidates[0] + "?"
	}
	return "; use one of these names: " + firstNames(candidates)
}

// referenceHint ends the error for a reference to a missing object, if some namespaces have one of that name.
func (p *planner) referenceHint(k *Kind, name string) string {
	all, _ := p.all(k) // the error is worth more than its hint
	if all[name] != nil {
		return ""
	}
	var rows []row
	for key := range all {
		rows = append(rows, row{key: key})
	}
	if candidates := qualifiedNames(rows, name); len(candidates) > 0 {
		return "; write it with its namespace: " + firstNames(candidates)
	}
	return ""
}

// qualifiedNames returns the names of the form NAMESPACE/name that some rows have, sorted.
func qualifiedNames(rows []row, name string) (candidates []string) {
	for _, r := range rows {
		for _, full := range append([]string{r.key}, r.aliases...) {
			if _, short, ok := strings.Cut(full, "/"); ok && short == name {
				candidates = append(candidates, printable(model.Shown(full)))
			}
		}
	}
	slices.Sort(candidates)
	return slices.Compact(candidates)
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
