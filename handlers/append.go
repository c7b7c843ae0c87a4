package handlers

import (
	"kvnet/model"
	"kvnet/southbound/flow"
)

// AppendOn appends copies of rules for a switch.
func AppendOn(to []flow.Rule, sw model.DPID, rules ...flow.Rule) []flow.Rule {
	to = append(to, rules...)
	for i := len(to) - len(rules); i < len(to); i++ {
		to[i].Switch = sw
	}
	return to
}
