package rule

import (
	"slices"

	"kvnet/model"
	"kvnet/southbound/flow"
)

// noTable is the table of a draft before In. flow.Rule.Validate refuses it, whereas table 0 would see all packets.
const noTable = 255

// Draft is a rule that is not finished. Do, Goto or Drop finishes it, and adds it to its set.
type Draft struct {
	set      *Set
	family   model.Family
	rule     flow.Rule
	switches []model.DPID
	// single says that the rule has its only switch already, which saves an allocation.
	single bool
	// tags are those of UntagAny, with 0 for none. If it is not nil, the rule is written once for each.
	tags []uint16
}

// In sets the table, and the priority there. Every rule needs it.
func (d Draft) In(table uint8, priority uint16) Draft {
	d.rule.Table = table
	return d.Priority(priority)
}

// Priority replaces the priority.
func (d Draft) Priority(p uint16) Draft {
	d.rule.Priority = p
	return d
}

// Above raises the priority by one, for an exception to the rule that the draft would become.
func (d Draft) Above() Draft { return d.Priority(d.rule.Priority + 1) }

// Announce sets the frame that the switch sends when it gets the rule, and after a change of the frame's uplink.
// Every rule from the draft gets it, until nil removes it.
func (d Draft) Announce(a *flow.Announcement) Draft {
	d.rule.Announce = a
	return d
}

// After adds actions that come before those of Do, or before Goto.
func (d Draft) After(actions ...flow.Action) Draft {
	if len(d.rule.Actions) > 0 {
		actions = slices.Concat(d.rule.Actions, actions)
	}
	d.rule.Actions = actions
	return d
}

// Do finishes the rule with some actions.
func (d Draft) Do(actions ...flow.Action) { d.After(actions...).Goto(0) }

// Drop finishes a rule that drops its packets. It has no actions, whatever After has added.
func (d Draft) Drop() {
	d.rule.Actions = nil
	d.Goto(0)
}

// Goto finishes a rule whose packets continue in a later table. With 0 they do not.
func (d Draft) Goto(table uint8) {
	d.rule.Goto = table
	if d.tags == nil {
		d.write()
	}
	for _, tag := range d.tags {
		untagged := d.Untag(tag)
		untagged.write()
	}
}

// Add writes finished rules on the switches of a draft that has nothing else yet.
func (d Draft) Add(rules ...flow.Rule) {
	for _, r := range rules {
		d.In(r.Table, r.Priority).Matching(r.Match).Announce(r.Announce).After(r.Actions...).Goto(r.Goto)
	}
}

func (d *Draft) write() {
	if d.single {
		d.set.Rules = append(d.set.Rules, d.rule)
	}
	for _, sw := range d.switches {
		d.rule.Switch = sw
		d.set.Rules = append(d.set.Rules, d.rule)
	}
}
