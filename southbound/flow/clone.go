package flow

import (
	"fmt"
	"iter"
	"strings"
)

// Clone does its actions with a copy of the packet: what follows goes on with the packet as it
// was, and with what connection tracking knew of it. Without it the buckets of a group of type
// all would see how NAT in an earlier bucket has changed the packet.
//
// It is an array, and not a slice, so that actions stay comparable. Those that are not used
// come last and are nil.
type Clone [8]Action

func (Clone) action() {}

// Actions are the actions of c.
func (c Clone) Actions() []Action {
	n := 0
	for n < len(c) && c[n] != nil {
		n++
	}
	return c[:n]
}

// CloneOf is the Clone of actions. It fails if they are too many.
func CloneOf(actions []Action) (c Clone, err error) {
	if copy(c[:], actions) < len(actions) {
		err = fmt.Errorf("a clone of %d actions; kvnet knows %d at most", len(actions), len(c))
	}
	return c, err
}

// Deep gives all actions, those within a Clone after it.
func Deep(actions []Action) iter.Seq[Action] {
	return func(yield func(Action) bool) { deep(actions, yield) }
}

func deep(actions []Action, yield func(Action) bool) bool {
	for _, a := range actions {
		if !yield(a) {
			return false
		}
		if c, ok := a.(Clone); ok && !deep(c.Actions(), yield) {
			return false
		}
	}
	return true
}

// String implements Action.
func (c Clone) String() string {
	var parts []string
	for _, a := range c.Actions() {
		parts = append(parts, a.String())
	}
	return "clone(" + strings.Join(parts, ",") + ")"
}

// parseClone reads what stands between the parentheses of clone.
func parseClone(in string) (Action, error) {
	words, err := split(in, false)
	if err != nil {
		return nil, err
	}
	var actions []Action
	for _, w := range words {
		a, err := parseAction(w)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", w, err)
		}
		actions = append(actions, a)
	}
	return CloneOf(actions)
}

// clone checks the actions of a copy, which leave the packet as it is.
func (c actionCheck) clone(a Clone) error {
	actions := a.Actions()
	if again, _ := CloneOf(actions); again != a || len(actions) == 0 {
		return fmt.Errorf("an action is missing")
	}
	c.begun = true
	for _, a := range actions {
		if _, ok := a.(Conjunction); ok {
			return fmt.Errorf("a clone has no conjunction")
		}
		if err := c.check(a); err != nil {
			return fmt.Errorf("%T: %w", a, err)
		}
	}
	return nil
}
