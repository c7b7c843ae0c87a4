package flow

import (
	"kvnet/model"
	"kvnet/model/state"
)

// Sharing puts a rule on all switches of a scope, except some.
type Sharing struct {
	Scope  Scope
	Except []model.DPID
}

// Scope is a set of switches, such as the br-tuns of a network's workers. Its values must be comparable.
type Scope interface {
	// Switches is a pure function of the state.
	Switches(db state.View) []model.DPID
}
