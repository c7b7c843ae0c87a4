package cli

import (
	"net/http"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/model/relation"
	"kvnet/northbound/api"
)

// One of two peers is always written first, and a floating IP may be written before its router. Their warnings then say only
// that they wait. So a dry run writes them again at the end.

// repeatForLaterRouters returns the changes that are written before a router which they name, and requests that write them again.
func repeatForLaterRouters(changes []*change) (early []*change, requests []api.WriteRequest, err error) {
	later := map[model.Ref]bool{}
	for _, c := range slices.Backward(changes) {
		if c.body == nil {
			continue
		}
		if len(later) > 0 && slices.ContainsFunc(relation.Of(modelOf(c.body)), func(r relation.Reference) bool { return later[r.Ref] }) {
			request, err := c.rewrite()
			if err != nil {
				return nil, nil, c.failed(err)
			}
			early, requests = append(early, c), append(requests, request)
		}
		if c.kind == routers {
			later[model.Ref{Kind: model.KindRouter, Key: c.key}] = true
		}
	}
	return early, requests, nil
}

// dependsOnLaterRouter reports whether a warning about a repeated change may be due to its early place.
func (c *change) dependsOnLaterRouter(warning string) bool {
	return c.kind != routers || strings.HasPrefix(warning, "peerings[")
}

// noteRepetition takes in the result of a repeated write.
func (c *change) noteRepetition(repeated api.WriteResult) {
	c.isEarly = repeated.Status == http.StatusOK
	if c.addressOf == "" { // otherwise the request lacked the address, and the warnings say so
		c.finalWarnings = slices.DeleteFunc(repeated.Warnings, func(w string) bool { return !c.dependsOnLaterRouter(w) })
	}
}

// serverWarnings returns those warnings of a change that hold after all changes.
func (c *change) serverWarnings() []string {
	warnings := c.expected
	if !c.isEarly {
		return warnings
	}
	return append(slices.DeleteFunc(warnings, c.dependsOnLaterRouter), c.finalWarnings...)
}

// withoutEffectsOn drops the warnings that a change affects only objects which the command also changes, at once or later.
// Those get their own warnings.
func withoutEffectsOn(warnings []string, others []change) []string {
	stays := func(name string) bool {
		return !slices.ContainsFunc(others, func(c change) bool {
			return c.request != nil && c.before != nil && model.RefOf(modelOf(c.before)).String() == name
		})
	}
	return slices.DeleteFunc(warnings, func(w string) bool {
		rest, ok := strings.CutPrefix(w, "this affects ")
		first, _, _ := strings.Cut(rest, ": ")
		affected := []string{first}
		if _, more, found := strings.Cut(rest, "; likewise "); found {
			affected = append(affected, strings.Split(more, ", ")...)
		}
		return ok && !slices.ContainsFunc(affected, stays)
	})
}
