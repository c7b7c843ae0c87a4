package lint

import "kvnet/model"

// AboutPeering returns a finding about an entry of a router's peerings. text continues the sentence.
func AboutPeering(index int, peer, text string) Findings {
	return Found("{peerings[%d]} with %s %s", index, model.Shown(peer), text).Concerning(model.Ref{Kind: model.KindRouter, Key: peer})
}

// PeeringWaits is the text of AboutPeering for an entry that the other router has not agreed to.
const PeeringWaits = "is Waiting: it works once that router has an entry for this one, with the same key; the administrator's kvnet check says what is missing"
