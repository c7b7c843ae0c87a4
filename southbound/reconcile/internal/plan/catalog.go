package plan

import (
	"maps"
	"slices"
	"sync"

	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/reconcile/internal/ruleset"
)

// Catalog finds what was published for an object. It is safe for concurrent use.
type Catalog struct {
	mu       sync.RWMutex
	outputs  map[string][]*output // by the key of their object
	waiting  map[*output]struct{} // those with problems
	switches map[flow.Scope][]model.DPID
}

func (c *Catalog) replace(key string, former, next *output) {
	c.mu.Lock()
	defer c.mu.Unlock()
	list := c.outputs[key]
	if former != nil {
		list = slices.DeleteFunc(list, func(o *output) bool { return o == former })
		delete(c.waiting, former)
	}
	if next != nil {
		list = append(list, next)
		if len(next.problems) > 0 {
			c.waiting[next] = struct{}{}
		}
	}
	c.outputs[key] = list
	if len(list) == 0 {
		delete(c.outputs, key)
	}
}

func (c *Catalog) setSwitches(name flow.Scope, switches []model.DPID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.switches[name] = switches
	if len(switches) == 0 {
		delete(c.switches, name)
	}
}

func (c *Catalog) switchesOf(d destination) []model.DPID {
	if d.scope == nil {
		return []model.DPID{d.dpid}
	}
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.switches[d.scope]
}

// Object returns the picked rules that were computed for the objects with a key, and all their problems.
// A shared rule is listed for all switches of its scope.
func (c *Catalog) Object(key string, picks func(ruleset.Rule) bool) (map[model.DPID][]ruleset.Rule, []Problem) {
	c.mu.RLock()
	outputs := slices.Clone(c.outputs[key])
	c.mu.RUnlock()
	rules := map[model.DPID][]ruleset.Rule{}
	for _, o := range outputs {
		for _, x := range o.placements {
			for r := range x.block.Rules() {
				if !picks(r) {
					continue
				}
				for _, id := range c.switchesOf(x.destination) {
					rules[id] = append(rules[id], r)
				}
			}
		}
	}
	return rules, problemsOf(outputs)
}

// Problems returns those of all owners.
func (c *Catalog) Problems() []Problem {
	c.mu.RLock()
	outputs := slices.Collect(maps.Keys(c.waiting))
	c.mu.RUnlock()
	return problemsOf(outputs)
}

func problemsOf(outputs []*output) (problems []Problem) {
	for _, o := range outputs {
		problems = append(problems, o.problems...)
	}
	return problems
}
