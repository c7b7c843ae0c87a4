package shared

import (
	"kvnet/handlers"
	"kvnet/handlers/internal/rule"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
)

// ForFloatingNodes computes f for each router on each of its handlers.FloatingNodes. A function for a whole router would
// run again for all of them when one VM migrates.
func ForFloatingNodes(f func(db state.View, site handlers.Site, out *rule.Output)) desired.Each {
	return rule.ForSubjects(floatingNodes, func(db state.View, s state.Subject, out *rule.Output) {
		if site := handlers.SiteOn(db, s.Key, s.Part.(string)); site.Hostname != "" {
			f(db, site, out)
		}
	})
}

var floatingNodes = state.DerivedParts(model.KindRouter, handlers.FloatingNodes)
