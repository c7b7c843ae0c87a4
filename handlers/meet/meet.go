package meet

import (
	"fmt"

	"kvnet/model/state"
	"kvnet/southbound/desired"
	"kvnet/southbound/flow"
)

// Pair are two rules of one table and priority that may match the same packet and do
// different things with it. A kind is the name that docs/develop/port-map.md has for a rule.
type Pair struct {
	Kinds [2]string
	Rules [2]flow.Rule
}

// String shows the pair.
func (p Pair) String() string {
	return fmt.Sprintf("which one counts on %s?\n  %s %s\n  %s %s",
		p.Rules[0].Switch, p.Kinds[0], p.Rules[0], p.Kinds[1], p.Rules[1])
}

func (p Pair) turned() Pair {
	return Pair{[2]string{p.Kinds[1], p.Kinds[0]}, [2]flow.Rule{p.Rules[1], p.Rules[0]}}
}

// asInTheOriginal are the kinds that may meet, because they do in the original and its
// priorities are kept (row L-22 of docs/develop/onos-differences.md), and what happens then.
var asInTheOriginal = map[[2]string]string{
	{"L-2", "L-2"}:       "the answer for a VIP at a port and the one for an equal VIP everywhere",
	{"Snat-U", "Snat-D"}: "a VM sends to a SNAT address of its gateway, where nothing answers either way",
}

// Find are the pairs among the rules of all owners, in a snapshot. Of claims of one
// place only that of the first owner counts, as on the switch. accepted are pairs that
// meet in the original too, with their kinds in the order of the list, unknown all
// others.
func Find(db state.View, hs ...desired.Handler) (unknown, accepted []Pair) {
	claims := map[place]claim{}
	desired.Compute(db, func(o flow.Owner, set flow.Set) {
		for _, r := range set.Rules {
			at := placeOf(r)
			if c, ok := claims[at]; !ok || o < c.owner {
				claims[at] = claim{o, r}
			}
		}
	}, hs...)
	rules := make([]flow.Rule, 0, len(claims))
	for _, c := range claims {
		rules = append(rules, c.rule)
	}
	for _, p := range flow.Ambiguous(rules) {
		pair := Pair{Rules: p}
		for i, r := range p {
			pair.Kinds[i] = kindOf(claims[placeOf(r)].owner, r)
		}
		if turned := pair.turned(); asInTheOriginal[turned.Kinds] != "" {
			pair = turned
		}
		if asInTheOriginal[pair.Kinds] != "" {
			accepted = append(accepted, pair)
		} else {
			unknown = append(unknown, pair)
		}
	}
	return unknown, accepted
}

// claim is what an owner wants at a place, where a switch holds one rule.
type (
	claim struct {
		owner flow.Owner
		rule  flow.Rule
	}
	place struct {
		sw  uint64
		key flow.Key
	}
)

func placeOf(r flow.Rule) place { return place{uint64(r.Switch), r.Key()} }

// kindOf names the rules that may meet others; "" are those that must not.
func kindOf(o flow.Owner, r flow.Rule) string {
	if parts, ok := desired.OwnerParts("lb", o); ok {
		if len(parts) == 1 && r.Table == flow.TableGwEntry && r.Match.EthType == flow.EthTypeARP {
			return "L-2"
		}
		return ""
	}
	if _, ok := desired.OwnerParts("snat", o); ok && r.Table == flow.TableGwEntry && r.Priority == flow.PriorityStatefulSNAT {
		if r.Match.EthDst.IsZero() {
			return "Snat-D"
		}
		return "Snat-U"
	}
	return ""
}
