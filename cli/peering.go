package cli

import (
	"net/http"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/client"
)

// One of two peers is always written first, and its warnings then say only that it waits. So a trial writes it again at the end.

// repeatForLaterPeers returns the routers that are written before one of their peers, and requests that write them again.
func repeatForLaterPeers(changes []*change) (first []*change, requests []api.WriteRequest, err error) {
	later := map[string]bool{}
	for _, c := range slices.Backward(changes) {
		r := plannedRouter(c)
		if r == nil {
			continue
		}
		if slices.ContainsFunc(r.Peerings, func(p model.Peering) bool { return later[p.Router] }) {
			request, err := client.Routers.UpdateRequest(c.key, c.body.(*api.Router))
			if err != nil {
				return nil, nil, c.failed(err)
			}
			first, requests = append(first, c), append(requests, request)
		}
		later[r.Name] = true
	}
	return first, requests, nil
}

func isAboutPeering(warning string) bool { return strings.HasPrefix(warning, "peerings[") }

// notePeerings takes in the result of a repeated write.
func (c *change) notePeerings(repeated api.WriteResult) {
	c.hasLaterPeer = repeated.Status == http.StatusOK
	c.peeringWarnings = slices.DeleteFunc(repeated.Warnings, func(w string) bool { return !isAboutPeering(w) })
}

// withFinalPeerings replaces the warnings about a router's peerings by those that hold after all changes.
func (c *change) withFinalPeerings(warnings []string) []string {
	if !c.hasLaterPeer {
		return warnings
	}
	return append(slices.DeleteFunc(warnings, isAboutPeering), c.peeringWarnings...)
}

// plannedRouter returns the router that a change writes, or nil.
func plannedRouter(c *change) *model.Router {
	body, ok := c.body.(*api.Router)
	if !ok {
		return nil
	}
	return body.Apply(nil).(*model.Router)
}
