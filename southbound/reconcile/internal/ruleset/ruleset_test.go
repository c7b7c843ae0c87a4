package ruleset

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"kvnet/internal/test/testseed"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
)

func rule(t testing.TB, text string) flow.Rule {
	t.Helper()
	r, err := flow.ParseRule(text)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return r
}

func block(owner flow.Owner, rules ...flow.Rule) *Block {
	pointers := make([]*flow.Rule, len(rules))
	for i := range rules {
		pointers[i] = &rules[i]
	}
	return new(Encoder).Block(owner, pointers, nil)
}

func targetOf(ports Ports, blocks ...*Block) Target {
	set, _ := NewSet(OwnSet).Edit(nil, blocks)
	return Target{Version: Version{}.With(1, set), Switch: 1, Ports: ports}
}

func only(t *testing.T, target Target) *Flow {
	t.Helper()
	flows := slices.Collect(target.Flows(AllKeys))
	if len(flows) != 1 {
		t.Fatalf("%d flows, want 1", len(flows))
	}
	return flows[0]
}

// FuzzFlow checks that a stored rule is sent as if it were encoded for its switch, and that it can be shown again.
func FuzzFlow(f *testing.F) {
	f.Add(`table=0,priority=5,in_port="a",actions=drop`)
	f.Add(`table=1,priority=5,ip,in_port="b",nw_dst=10.0.0.0/8,actions=meter:7,output:1,output:"a",ct(commit,zone=3),output:"local",goto_table:9`)
	f.Add(`table=1,priority=5,ip,actions=dec_ttl,clone(resubmit("b",4),clone(output:"a"),CONTROLLER:128),resubmit("local",5),group:9`)
	f.Fuzz(func(t *testing.T, text string) {
		r, err := flow.ParseRule(text)
		if err != nil {
			return
		}
		target := targetOf(Ports{"a": 300, "b": 7, "local": flow.Local.Number}, block("o", r))
		got := only(t, target)
		want, err := openflow.EncodeRule(target.Ports.Rule(r))
		if unusable := got.Missing != "" || got.Err != nil; unusable != (err != nil) {
			t.Fatalf("the flow lacks %q and has the error %v, but encoding says %v", got.Missing, got.Err, err)
		}
		if err == nil && !got.Rule().IsConjunction() && got.Cookie != CookieOf(want) {
			t.Errorf("got %x, want %x", got.EncodedRule, want)
		}
		if decoded := got.Rule().Decode(); !block("o", decoded).Equal(block("o", r)) {
			t.Errorf("decoded as %s", decoded)
		}
	})
}

func TestKeysWithOneHashStayApart(t *testing.T) {
	byHash := map[uint32]*Block{}
	for i := uint64(1); ; i++ {
		b := block("o", flow.Rule{Match: flow.Match{TunID: flow.Uint64(i)}})
		hash := record(b.records).hash()
		other := byHash[hash]
		if byHash[hash] = b; other == nil {
			continue
		}
		both := targetOf(nil, b, other)
		if n := len(cookies(both, AllKeys)); n != 2 {
			t.Errorf("%d flows, want 2", n)
		}
		for removed, kept := range map[*Block]*Block{b: other, other: b} {
			set, _ := both.Own().Edit([]*Block{removed}, nil)
			if c := both.WithVersion(both.With(2, set)); c.Len() != 1 || only(t, c.To).Rule().block != kept {
				t.Error("the wrong rule was removed")
			}
		}
		return
	}
}

func TestTooManyConjunctionsAreAnError(t *testing.T) {
	var blocks []*Block
	for id := range uint32(maxRuleLen/conjunctionLen + 1) {
		blocks = append(blocks, block(flow.Owner(fmt.Sprint(id)), flow.Rule{Actions: []flow.Action{flow.Conjunction{ID: id + 1, Dimension: 1, Of: 2}}}))
	}
	if err := only(t, targetOf(nil, blocks...)).Err; !errors.Is(err, openflow.ErrTooLarge) {
		t.Errorf("got %v", err)
	}
}

func cookies(t Target, keys Keys) map[uint64]flow.Owner {
	out := map[uint64]flow.Owner{}
	for f := range t.Flows(keys) {
		if f.Missing == "" {
			out[f.Cookie] = f.Rule().Owner()
		}
	}
	return out
}

func TestAChangeLeadsFromAnyVersionToAnother(t *testing.T) {
	rnd := rand.New(rand.NewPCG(testseed.Get(t), 0))
	random := func(owner int) *Block {
		actions := []flow.Action{flow.Output{Port: flow.NamedPort(fmt.Sprint(rnd.IntN(3)))}}
		// All owners claim the first key.
		return block(flow.Owner(fmt.Sprint(owner)), flow.Rule{Actions: actions}, flow.Rule{Priority: uint16(1 + rnd.IntN(2000)), Actions: actions})
	}
	sets := []*Set{NewSet(0), NewSet(1), NewSet(2)}
	blocks := map[int]*Block{}
	history := []Target{{}}
	for step := range uint64(200) {
		id := rnd.IntN(len(sets))
		var removed, added []*Block
		grows := rnd.IntN(3) > 0
		for _, i := range rnd.Perm(512)[:1<<rnd.IntN(10)] {
			owner := i*len(sets) + id
			if blocks[owner] != nil {
				removed = append(removed, blocks[owner])
			}
			if delete(blocks, owner); grows {
				blocks[owner] = random(owner)
				added = append(added, blocks[owner])
			}
		}
		sets[id], _ = sets[id].Edit(removed, added)

		target := history[max(0, len(history)-1-rnd.IntN(4))]
		got := cookies(target, AllKeys)
		follow := func(c Change) {
			for cookie := range cookies(target, c.Keys) {
				delete(got, cookie)
			}
			maps.Copy(got, cookies(c.To, c.Keys))
			target = c.To
		}
		follow(target.WithPorts(Ports{"0": 9, fmt.Sprint(1 + rnd.IntN(2)): 1 + rnd.Uint32N(2)}))
		follow(target.WithVersion(target.With(step, sets...)))
		if want := cookies(targetOf(target.Ports, slices.Collect(maps.Values(blocks))...), AllKeys); !maps.Equal(got, want) {
			t.Fatalf("step %d: the changes lead to %d flows, which differ from the %d wanted", step, len(got), len(want))
		}
		history = append(history, target)
	}
}

func TestAChangeHasOnlyTheKeysThatDiffer(t *testing.T) {
	var rules []flow.Rule
	for i := range uint16(1000) {
		rules = append(rules, flow.Rule{Priority: i})
	}
	old := block("a", rules...)
	from := targetOf(nil, old, block("b", rule(t, `table=1,priority=1,in_port="p",actions=drop`)))
	rules[7].Goto = 2
	set, shrinks := from.Own().Edit([]*Block{old}, []*Block{block("a", rules...)})
	if n := from.WithVersion(from.With(2, set)).Len(); n != 1 || shrinks {
		t.Errorf("other actions for one rule change %d keys; one is given up: %t", n, shrinks)
	}
	if n := from.WithPorts(Ports{"p": 1, "q": 2}).Len(); n != 1 {
		t.Errorf("a new port changes %d keys", n)
	}
}
