package api

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// labelSelector is that of Kubernetes, whose libraries a client should not need.
type labelSelector struct {
	MatchLabels      map[string]string
	MatchExpressions []struct {
		Key, Operator string
		Values        []string
	}
}

func (s labelSelector) describe(objects string) string {
	var terms []string
	for key, value := range s.MatchLabels {
		terms = append(terms, key+"="+value)
	}
	for _, e := range s.MatchExpressions {
		term := e.Key + " " + e.Operator
		if len(e.Values) > 0 {
			term += fmt.Sprintf(" (%s)", strings.Join(e.Values, ","))
		}
		terms = append(terms, term)
	}
	if len(terms) == 0 {
		return "all " + objects
	}
	slices.Sort(terms)
	return objects + " with " + strings.Join(terms, ",")
}

// selectorsText puts model.FirewallPolicy.Selectors into words. During an edit it has several selections, which all must match.
func selectorsText(stored string) string {
	var selections []struct{ NamespaceSelector, VMSelector labelSelector }
	if json.Unmarshal([]byte(stored), &selections) != nil {
		return stored
	}
	var texts []string
	for _, s := range selections {
		texts = append(texts, s.VMSelector.describe("VMs")+" in "+s.NamespaceSelector.describe("namespaces"))
	}
	return strings.Join(texts, ", if also among ")
}
