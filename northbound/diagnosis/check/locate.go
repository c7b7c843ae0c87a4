package check

import (
	"maps"
	"slices"
)

// path is the direction of a test packet between two nodes.
type path struct{ from, to string }

func (p path) String() string { return "from " + p.from + " to " + p.to }

// location is where packets are lost: at node a, between a and b, or everywhere if both are empty.
type location struct{ a, b string }

func (l location) String() string {
	switch {
	case l.a == "":
		return "all nodes"
	case l.b == "":
		return "node " + l.a
	}
	return "nodes " + l.a + " and " + l.b
}

// nodes returns those at the location, given the paths that it breaks.
func (l location) nodes(lost []path) (names []string) {
	if l.a != "" && l.b == "" {
		return []string{l.a}
	}
	for _, p := range lost {
		names = append(names, p.from, p.to)
	}
	return sortedSet(names)
}

// locate assigns each path whose packet did not arrive to a location. It blames a node that receives nothing
// or sends nothing, if that concerns at least two other nodes.
func locate(arrived map[path]bool) map[location][]path {
	var lost []path
	sends, receives := map[string]bool{}, map[string]bool{}
	for p, ok := range arrived {
		if !ok {
			lost = append(lost, p)
		} else if p.from != p.to {
			sends[p.from], receives[p.to] = true, true
		}
	}
	if len(sends) == 0 && len(location{}.nodes(lost)) > 2 {
		return map[location][]path{{}: lost}
	}
	out := map[location][]path{}
	for {
		explained := map[string][]path{}
		for _, p := range lost {
			if !sends[p.from] {
				explained[p.from] = append(explained[p.from], p)
			}
			if !receives[p.to] {
				explained[p.to] = append(explained[p.to], p)
			}
		}
		suspect := ""
		for _, node := range slices.Sorted(maps.Keys(explained)) {
			if paths := explained[node]; len(paths) > len(explained[suspect]) && len(location{}.nodes(paths)) > 2 {
				suspect = node
			}
		}
		if suspect == "" {
			break
		}
		out[location{a: suspect}] = explained[suspect]
		lost = slices.DeleteFunc(lost, func(p path) bool { return slices.Contains(explained[suspect], p) })
	}
	for _, p := range lost {
		at := location{a: min(p.from, p.to)}
		if p.from != p.to {
			at.b = max(p.from, p.to)
		}
		out[at] = append(out[at], p)
	}
	return out
}

// loss sums up what is lost at one location.
type loss struct {
	paths    []path
	packets  []string // such as "VXLAN" or "VLAN 102"
	networks []string
}

func (l loss) with(paths []path, packets string, networks ...string) loss {
	return loss{append(l.paths, paths...), append(l.packets, packets), append(l.networks, networks...)}
}

func (l loss) where() string {
	var texts []string
	for _, p := range l.paths {
		texts = append(texts, p.String())
	}
	return some(sortedSet(texts))
}

func (c *checker) addLoss(check string, at location, l loss, found, remedy string) *finding {
	f := c.add(problem, check, at.String(), found, remedy)
	if at.a != "" && at.b == "" {
		f.about(nodeRef(at.a))
	}
	for _, id := range l.networks {
		f.affectsObjects(linkToNetwork(id))
	}
	return f
}
