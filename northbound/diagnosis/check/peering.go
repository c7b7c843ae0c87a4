package check

import (
	"fmt"

	"kvnet/model"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis"
)

// waitingPeering says why a router's entry for a peer waits, which the router's own warning must not tell a team.
func (c *checker) waitingPeering(r *model.Router, peer model.Ref) {
	other := c.DB.Router(peer.Key)
	isMutual := other.PeeringWith(r.Name) != nil
	if isMutual && other.Name < r.Name { // both wait for one cause, so both report it in the same words
		r, peer = other, model.RefOf(r)
	}
	own := model.RefOf(r)
	found := fmt.Sprintf("its peering with %s is Waiting: %s", peer.Key, diagnosis.WhyPeeringWaits(c.DB.View, r, peer.Key))
	switch link := api.LinkTo(peer, peer.Key); {
	case other == nil:
		c.addFor(warning, "object", own, found, "create that router, or correct the entry: "+c.edit(own))
	case isMutual:
		c.addFor(warning, "object", own, found, "if both owners agree, give both entries one key: "+c.edit(own)).mentions(link).concerns(peer)
	default:
		c.addFor(warning, "object", own, found, "if its owner agrees, add an entry with the same key: "+c.edit(peer)).mentions(link)
	}
}
