package reconcile

import "kvnet/southbound/flow"

// ports are the port numbers of a switch by name.
type ports map[string]uint32

// resolve fills in the number of a port; missing is its name if the switch has
// no such port.
func (p ports) resolve(x flow.Port) (y flow.Port, missing string) {
	if x.Name == "" {
		return x, ""
	}
	n, ok := p[x.Name]
	if !ok {
		return x, x.Name
	}
	return flow.NumberedPort(n), ""
}

// actions fills in the port numbers of actions. It returns the given slice if
// there is nothing to fill in.
func (p ports) actions(in []flow.Action) (out []flow.Action, missing string) {
	out = in
	for i, a := range in {
		o, missing := p.action(a)
		if missing != "" {
			return nil, missing
		}
		if o == nil {
			continue
		}
		if &out[0] == &in[0] {
			out = append([]flow.Action(nil), in...)
		}
		out[i] = o
	}
	return out, ""
}

// action fills in the port numbers of an action. It is nil if there is nothing to fill in.
func (p ports) action(a flow.Action) (out flow.Action, missing string) {
	switch a := a.(type) {
	case flow.Output:
		if a.Port.Name != "" {
			a.Port, missing = p.resolve(a.Port)
			return a, missing
		}
	case flow.ResubmitFrom:
		if a.Port.Name != "" {
			a.Port, missing = p.resolve(a.Port)
			return a, missing
		}
	case flow.Clone:
		actions, missing := p.actions(a.Actions())
		copy(a[:], actions)
		return a, missing
	}
	return nil, ""
}

// rule fills in the port numbers of a rule, as far as the switch has the ports.
func (p ports) rule(r flow.Rule) flow.Rule {
	if m, missing := p.match(r.Match); missing == "" {
		r.Match = m
	}
	if a, missing := p.actions(r.Actions); missing == "" {
		r.Actions = a
	}
	return r
}

// match fills in the port number of a match.
func (p ports) match(in flow.Match) (out flow.Match, missing string) {
	out = in
	out.InPort, missing = p.resolve(in.InPort)
	return out, missing
}

// group fills in the port numbers of a group's buckets.
func (p ports) group(in flow.Group) (out flow.Group, missing string) {
	out = in
	out.Buckets = make([]flow.Bucket, len(in.Buckets))
	for i, b := range in.Buckets {
		if b.Actions, missing = p.actions(b.Actions); missing != "" {
			return flow.Group{}, missing
		}
		out.Buckets[i] = b
	}
	return out, ""
}
