package plan

import (
	"iter"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"

	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/reconcile/internal/ruleset"
)

// Catalog finds what was published for an object. It is safe for concurrent use.
type Catalog struct {
	mu       sync.RWMutex
	outputs  map[string][]*output            // by the key of their object
	named    map[string]map[*output]struct{} // by each other part of their owners' names
	waiting  map[*output]struct{}            // those with problems
	switches map[flow.Scope][]model.DPID
}

func (c *Catalog) replace(key string, former, next *output) {
	c.mu.Lock()
	defer c.mu.Unlock()
	list := c.outputs[key]
	if former != nil {
		list = slices.DeleteFunc(list, func(o *output) bool { return o == former })
		delete(c.waiting, former)
		for part := range former.nameParts(key) {
			if delete(c.named[part], former); len(c.named[part]) == 0 {
				delete(c.named, part)
			}
		}
	}
	if next != nil {
		list = append(list, next)
		for part := range next.nameParts(key) {
			if c.named[part] == nil {
				c.named[part] = map[*output]struct{}{}
			}
			c.named[part][next] = struct{}{}
		}
		if len(next.problems) > 0 {
			c.waiting[next] = struct{}{}
		}
	}
	c.outputs[key] = list
	if len(list) == 0 {
		delete(c.outputs, key)
	}
}

// nameParts yields the parts of the owners' names, except for the handler and the key of the output's object. Some come repeatedly.
func (o *output) nameParts(key string) iter.Seq[string] {
	return func(yield func(string) bool) {
		own := url.PathEscape(key)
		var last flow.Owner
		for owner := range o.owners {
			_, parts, _ := strings.Cut(string(owner), "/")
			if owner == last || parts == "" {
				continue
			}
			last = owner
			for part := range strings.SplitSeq(parts, "/") {
				if part != own && !yield(part) {
					return
				}
			}
		}
	}
}

func (o *output) owners(yield func(flow.Owner) bool) {
	for _, x := range o.placements {
		if !yield(x.block.Owner()) {
			return
		}
	}
	for _, p := range o.problems {
		if !yield(p.Owner) {
			return
		}
	}
}

// Blocks has lists of blocks for each switch. The switches of a scope share one list.
type Blocks map[model.DPID][][]*ruleset.Block

// Named returns the blocks and problems of the picked owners, whose names must have all of some escaped parts.
// Its cost is that of the rarest part.
func (c *Catalog) Named(parts []string, picks func(flow.Owner) bool) (Blocks, []Problem) {
	outputs := c.withRarest(parts)
	byDestination := map[destination][]*ruleset.Block{}
	for _, o := range outputs {
		for _, x := range o.placements {
			if picks(x.block.Owner()) {
				byDestination[x.destination] = append(byDestination[x.destination], x.block)
			}
		}
	}
	blocks := Blocks{}
	for d, list := range byDestination {
		for _, id := range c.switchesOf(d) {
			blocks[id] = append(blocks[id], list)
		}
	}
	return blocks, slices.DeleteFunc(problemsOf(outputs), func(p Problem) bool { return !picks(p.Owner) })
}

func (c *Catalog) withRarest(parts []string) []*output {
	c.mu.RLock()
	defer c.mu.RUnlock()
	ofObject := func(part string) []*output {
		key, _ := url.PathUnescape(part) // a malformed part is no object's key
		return c.outputs[key]
	}
	count := func(part string) int { return len(ofObject(part)) + len(c.named[part]) }
	part := slices.MinFunc(parts, func(a, b string) int { return count(a) - count(b) })
	return slices.AppendSeq(slices.Clone(ofObject(part)), maps.Keys(c.named[part]))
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

// Object returns the picked rules that were computed for the objects with a key.
// A shared rule is listed for all switches of its scope.
func (c *Catalog) Object(key string, picks func(ruleset.Rule) bool) map[model.DPID][]ruleset.Rule {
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
	return rules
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
