package state

import "kvnet/model"

// MaxChangeGroups is how many groups of changes UpdateGroups can tell apart.
const MaxChangeGroups = 64

// causes has a bit for each group of changes in an update.
type causes uint64

func causeOf(group int) causes { return 1 << (group % MaxChangeGroups) }

// addCause records that the graph's present cause concerns a node.
func (g *graph) addCause(n *node) {
	if g.causes != nil {
		g.causes[n] |= g.cause
	}
}

// UpdateGroups is Update that returns the units for each group of changes. A unit is listed for every group
// that may have changed something that it has read, directly or through facts.
func (f *Follower[D]) UpdateGroups(db View, groups [][]model.Change) [][]*Unit[D] {
	if len(groups) == 1 {
		return [][]*Unit[D]{f.update(db, groups)}
	}
	f.graph.causes = map[*node]causes{}
	out := make([][]*Unit[D], len(groups))
	for _, u := range f.update(db, groups) {
		c := f.graph.causes[&u.node]
		for i := range groups {
			if c&causeOf(i) != 0 || c == 0 { // InputChanged has no group
				out[i] = append(out[i], u)
			}
		}
	}
	f.graph.causes = nil
	return out
}
