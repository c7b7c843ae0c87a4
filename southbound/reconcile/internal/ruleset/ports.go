package ruleset

import "kvnet/southbound/flow"

// Ports are the port numbers of a switch by name. The map is replaced, never modified.
type Ports map[string]uint32

// Resolve returns a port by its number. One that the switch lacks keeps its name.
func (p Ports) Resolve(port flow.Port) flow.Port {
	if n, ok := p[port.Name]; ok && port.Name != "" {
		return flow.NumberedPort(n)
	}
	return port
}

// Rule resolves the ports of a rule.
func (p Ports) Rule(r flow.Rule) flow.Rule {
	r.Match.InPort = p.Resolve(r.Match.InPort)
	r.Actions = mapPorts(nil, r.Actions, p.Resolve)
	return r
}

// Group resolves the ports of a group.
func (p Ports) Group(g flow.Group) flow.Group {
	buckets := make([]flow.Bucket, len(g.Buckets))
	for i, b := range g.Buckets {
		buckets[i] = flow.Bucket{Weight: b.Weight, Actions: mapPorts(nil, b.Actions, p.Resolve)}
	}
	g.Buckets = buckets
	return g
}

// changed returns the names that do not have the same number in both.
func (p Ports) changed(to Ports) (names []string) {
	for name, number := range p {
		if to[name] != number {
			names = append(names, name)
		}
	}
	for name := range to {
		if _, ok := p[name]; !ok {
			names = append(names, name)
		}
	}
	return names
}

// mapPorts appends actions to out, with each port replaced.
func mapPorts(out, actions []flow.Action, replace func(flow.Port) flow.Port) []flow.Action {
	for _, action := range actions {
		switch a := action.(type) {
		case flow.Output:
			a.Port = replace(a.Port)
			action = a
		case flow.ResubmitFrom:
			a.Port = replace(a.Port)
			action = a
		case flow.Clone:
			copy(a[:], mapPorts(nil, a.Actions(), replace))
			action = a
		}
		out = append(out, action)
	}
	return out
}
