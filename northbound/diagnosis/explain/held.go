package explain

import (
	"context"
	"errors"
	"slices"
	"time"

	"kvnet/northbound/diagnosis"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
	"kvnet/southbound/tap"
	"kvnet/southbound/trace"
)

// Owners of rules that a switch holds and no handler wants.
const (
	foreign flow.Owner = "(not installed by kvnet)"
	learned flow.Owner = "(learned by the switch)"
)

const readTimeout = 5 * time.Second

// held returns the fabric with the rules that the switches hold. A switch that can't be read has
// the wanted ones.
func (f *fabric) held() *fabric {
	h := newFabric(f.ctx, f.Sources)
	h.readsSwitches = true
	h.rules = func(b *trace.Bridge) {
		f.rules(b)
		if err := h.read(b); err != nil {
			h.note("The installed rules of %s cannot be read, so the trace shows the desired ones: %v.", bridgeName(b), err)
		}
	}
	return h
}

// read replaces the wanted rules of a bridge by those that it holds.
func (f *fabric) read(b *trace.Bridge) error {
	s := f.Session(b.DPID)
	if s == nil {
		return errors.New("the switch is not connected")
	}
	ctx, cancel := context.WithTimeout(f.ctx, readTimeout)
	defer cancel()
	rules, err := s.Flows(ctx, openflow.FlowQuery{Table: 0xff})
	if err != nil {
		return err
	}
	groups, err := s.Groups(ctx)
	if err != nil {
		return err
	}
	meters, err := s.Meters(ctx)
	if refused := new(openflow.RefusedError); err != nil && !errors.As(err, &refused) {
		return err
	}
	wanted := make(map[flow.Key]trace.Rule, len(b.Rules))
	for _, r := range b.Rules {
		r.Rule = numbered(b, r.Rule)
		wanted[r.Key()] = r
	}
	b.Rules, b.Groups = nil, map[uint32]flow.Group{}
	for _, e := range rules {
		if diagnosis.Learned(e.Table) {
			e = e.WithoutTimeouts()
		}
		r := trace.Rule{Rule: withLimit(e.Rule, meters), Owner: foreign}
		switch w, ok := wanted[e.Rule.Key()]; {
		case tap.Owns(e.Cookie):
			continue
		case e.DecodeErr != nil:
			f.note("%s has a rule in table %d with priority %d that kvnet cannot decode. The trace ignores it.", bridgeName(b), e.Table, e.Priority)
			continue
		case ok && withLimit(w.Rule, meters).SameEffect(r.Rule):
			r.Owner, r.SharedWith = w.Owner, w.SharedWith
		case diagnosis.Learned(e.Table):
			r.Owner = learned
		}
		b.Rules = append(b.Rules, r)
	}
	for _, g := range groups {
		b.Groups[g.Group.ID] = g.Group
	}
	return nil
}

// numbered returns a rule with ports by number, as far as the bridge has them.
func numbered(b *trace.Bridge, r flow.Rule) flow.Rule {
	number := func(x flow.Port) flow.Port {
		if p, _ := b.Port(x); x.Name != "" && p.Number != 0 {
			return flow.NumberedPort(p.Number)
		}
		return x
	}
	r.Match.InPort, r.Actions = number(r.Match.InPort), slices.Clone(r.Actions)
	numberOutputs(r.Actions, number)
	return r
}

func numberOutputs(actions []flow.Action, number func(flow.Port) flow.Port) {
	for i, a := range actions {
		switch a := a.(type) {
		case flow.Output:
			a.Port = number(a.Port)
			actions[i] = a
		case flow.ResubmitFrom:
			a.Port = number(a.Port)
			actions[i] = a
		case flow.Clone:
			numberOutputs(a[:], number)
			actions[i] = a
		}
	}
}

// differences names the rules on the ways of a packet that only the switches have, or only kvnet wants.
func (f *fabric) differences(wanted, held []exchange) (out []string) {
	for _, l := range slices.Concat(held...) {
		for _, s := range l.path.Steps {
			if s.Rule != nil && s.Rule.Owner == foreign {
				out = appendNew(out, "%s has a rule that kvnet did not install: %s", bridgeName(s.Bridge), s.Rule)
			}
		}
	}
	for _, l := range slices.Concat(wanted...) {
		for _, s := range l.path.Steps {
			b := f.bridges[s.Bridge.DPID]
			if s.Rule == nil || s.Rule.Owner == learned || b == nil {
				continue
			}
			key := numbered(b, s.Rule.Rule).Key()
			if i := slices.IndexFunc(b.Rules, func(r trace.Rule) bool { return r.Owner == s.Rule.Owner && numbered(b, r.Rule).Key() == key }); i < 0 {
				out = appendNew(out, "%s is missing a rule of %s: %s", bridgeName(b), s.Rule.Owner, s.Rule)
			} else if has, wants := limitOf(b.Rules[i].Rule), limitOf(s.Rule.Rule); has != wants {
				out = appendNew(out, "The bandwidth limit on %s is %s, but should be %s (%s).", bridgeName(b), has, wants, s.Rule.Owner)
			}
			for a := range flow.Deep(s.Rule.Actions) {
				if g, ok := a.(flow.ToGroup); ok && b.Groups[g.ID].String() != s.Bridge.Groups[g.ID].String() {
					out = appendNew(out, "OpenFlow group %d on %s differs from the desired one (%s).", g.ID, bridgeName(b), s.Rule.Owner)
				}
			}
		}
	}
	return out
}
