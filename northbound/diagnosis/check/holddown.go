package check

import (
	"maps"
	"slices"

	"kvnet/model"
)

// holdDowns reports the identifiers that wait for each node.
func (c *checker) holdDowns(byNode map[string][]string) {
	const remedy = "if the node is down, bring it back, or shut it down and delete it; else see that its agent runs, and what it refuses with kvnet get flows"
	report := func(node, found string) *finding {
		return c.addFor(warning, "waiting", nodeRef(node), found, remedy).causedBy(faultControl.on(node)).
			withEvidence(found + " (if it will not return, shut it down and delete it)")
	}
	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		identifiers := byNode[node]
		if i := slices.Index(identifiers, model.HoldDownSurvey); i >= 0 {
			identifiers = slices.Delete(identifiers, i, i+1)
			report(node, "its rules are unknown since the restore or adoption, so networks that had no running VM wait for it, as do new ones with a given segmentId")
		}
		if len(identifiers) > 0 {
			report(node, "it may have old rules or connections for ids or addresses, so no other tenant gets them; kvnet get hold-downs lists them").
				affects(identifiers...)
		}
	}
}
