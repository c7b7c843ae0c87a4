package rule

import (
	"net/netip"

	"kvnet/model/state"
	"kvnet/southbound/desired"
)

// ForSubjects runs f for each of some subjects, in the IPv4 view.
func ForSubjects(subjects state.Subjects, f func(db state.View, s state.Subject, out *Output)) desired.Each {
	return desired.Each{Subjects: subjects, Compute: func(db state.View, s state.Subject, emit desired.Give) {
		var out Output
		f(db, s, &out)
		out.flush(emit)
	}}
}

// Above raises the priority by one, for an exception to the rule that the draft would become.
func (d Draft) Above() Draft { return d.Priority(d.rule.Priority + 1) }

// FromTunnel matches the outer source address of a tunnel packet.
func (d Draft) FromTunnel(p netip.Prefix) Draft {
	d.rule.Match.TunSrc = p
	return d
}
