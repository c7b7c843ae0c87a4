package ruleset

import (
	"maps"
	"slices"
)

// Keys selects rules by table, priority and match. It may select a few more.
type Keys struct {
	all    bool
	hashes []uint32
}

// AllKeys selects every rule.
var AllKeys = Keys{all: true}

// KeysOf selects the keys of some rules.
func KeysOf(rules []Rule) Keys {
	hashes := make([]uint32, len(rules))
	for i, r := range rules {
		hashes[i] = r.hash
	}
	return Keys{hashes: distinct(hashes)}
}

// All reports whether the keys are AllKeys.
func (k Keys) All() bool { return k.all }

// Union selects the rules of both.
func (k Keys) Union(o Keys) Keys {
	if k.all || o.all {
		return AllKeys
	}
	return Keys{hashes: distinct(slices.Concat(k.hashes, o.hashes))}
}

// filter keeps the selected ones of rules that are ordered by hash.
func (k Keys) filter(rules []Rule) []Rule {
	if k.all {
		return rules
	}
	kept := rules[:0]
	hashes := k.hashes
	for _, r := range rules {
		for len(hashes) > 0 && hashes[0] < r.hash {
			hashes = hashes[1:]
		}
		if len(hashes) > 0 && hashes[0] == r.hash {
			kept = append(kept, r)
		}
	}
	return kept
}

// KeyCounts follows the keys of a changing set of rules, without keeping their blocks alive. The zero value is empty.
type KeyCounts struct {
	byHash map[uint32]int32
}

// Count adds a rule, or removes one that was added.
func (c *KeyCounts) Count(r Rule, add bool) {
	if c.byHash == nil {
		c.byHash = map[uint32]int32{}
	}
	if add {
		c.byHash[r.hash]++
	} else if c.byHash[r.hash]--; c.byHash[r.hash] == 0 {
		delete(c.byHash, r.hash)
	}
}

// Keys selects the rules.
func (c *KeyCounts) Keys() Keys { return Keys{hashes: slices.Sorted(maps.Keys(c.byHash))} }

// Change says where two targets of a switch may differ.
type Change struct {
	To     Target
	Keys   Keys
	Groups []uint32
}

// Len estimates how many rules change.
func (c Change) Len() int {
	if c.Keys.all {
		return c.To.Len()
	}
	return len(c.Keys.hashes)
}

// WithVersion returns the change to another version, which may be older or newer.
func (t Target) WithVersion(v Version) Change {
	c := Change{To: t}
	c.To.Version = v
	var groups []uint32
	compare := func(before, after *Set) {
		c.Keys.hashes = appendChanged(c.Keys.hashes, before.indexes[byKey], after.indexes[byKey], Rule.Equal)
		groups = appendChanged(groups, before.indexes[byGroup], after.indexes[byGroup], identical)
	}
	var none Set
	old := t.sets
	for _, s := range v.sets {
		if len(old) > 0 && old[0] == s {
			old = old[1:]
			continue
		}
		before := &none
		for ; len(old) > 0 && old[0].id <= s.id; old = old[1:] {
			if old[0].id == s.id {
				before = old[0]
			} else {
				compare(old[0], &none)
			}
		}
		compare(before, s)
	}
	for _, s := range old {
		compare(s, &none)
	}
	for _, h := range groups {
		c.Groups = append(c.Groups, spread(h))
	}
	return t.complete(c)
}

// WithPorts returns the change to other port numbers.
func (t Target) WithPorts(ports Ports) Change {
	c := Change{To: t}
	c.To.Ports = ports
	var uses []uint32
	for _, name := range t.Ports.changed(ports) {
		uses = append(uses, hashOf(name))
	}
	c.addUsers(uses)
	return t.complete(c)
}

// WithMeters returns the change to rules with or without their meters.
func (t Target) WithMeters(on bool) Change {
	c := Change{To: t, Keys: Keys{all: t.NoMeters == on}}
	c.To.NoMeters = !on
	return c
}

// complete adds the rules that begin or cease to wait for a group's port.
func (t Target) complete(c Change) Change {
	var uses []uint32
	for _, id := range c.Groups {
		if t.missingOfGroup(id) != c.To.missingOfGroup(id) {
			uses = append(uses, spread(id))
		}
	}
	c.addUsers(uses)
	c.Keys.hashes = distinct(c.Keys.hashes)
	c.Groups = distinct(c.Groups)
	return c
}

func (c *Change) addUsers(uses []uint32) {
	added := map[*Block]bool{}
	for _, e := range c.To.find(byUse, distinct(uses)) {
		if added[e.block] {
			continue
		}
		added[e.block] = true
		for r := range e.block.Rules() {
			c.Keys.hashes = append(c.Keys.hashes, r.hash)
		}
		for _, g := range e.block.groups() {
			c.Groups = append(c.Groups, g.ID)
		}
	}
}
