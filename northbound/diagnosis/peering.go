package diagnosis

import (
	"fmt"
	"strings"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
)

// Teams read these findings, so their texts come only from the router's own entry and from handlers.PeeringStatus.

// forPeerings makes a check of each entry of a router. find continues a sentence about the entry; empty: it finds nothing.
func forPeerings(find func(handlers.PeeringStatus) string) lint.Func {
	return lint.For(func(db state.Snapshot, r *model.Router) (out lint.Findings) {
		for i, entry := range r.Peerings {
			if text := find(handlers.PeeringStatusOf(db.View, r.Name, entry.Router)); text != "" {
				out = append(out, lint.AboutPeering(i, entry.Router, text)...)
			}
		}
		return out
	})
}

func waitingPeering(status handlers.PeeringStatus) string {
	if status.Active {
		return ""
	}
	return lint.PeeringWaits
}

func peeringWithoutPrefixes(status handlers.PeeringStatus) string {
	if !status.Active || len(status.Prefixes) > 0 || len(status.Overlapping) > 0 {
		return ""
	}
	return "has no prefixes: the entry's cidrs must list the peer's prefixes, but that router has no tunnel network in them"
}

func overlappingPeering(status handlers.PeeringStatus) string {
	if len(status.Overlapping) == 0 {
		return ""
	}
	var prefixes []string
	for _, p := range status.Overlapping {
		prefixes = append(prefixes, p.String())
	}
	return "leaves out what overlaps this router's own networks or static routes: " + joinFirst(prefixes, lint.MaxShown, ", ")
}

func unacceptedPeering(status handlers.PeeringStatus) string {
	if len(status.Unaccepted) == 0 {
		return ""
	}
	var families []string
	for _, f := range status.Unaccepted {
		families = append(families, f.String())
	}
	return fmt.Sprintf("passes no %[1]s, because that router accepts none of this router's %[1]s networks: its cidrs must list one that overlaps none of its own",
		strings.Join(families, " or "))
}

const endedPeering = "the entry of router %s has ended, because its object is invalid or deleted"

// WhyPeeringWaits says what a router's entry for a peer lacks; empty: nothing. It tells whether the peer exists, so it is
// only for administrators.
func WhyPeeringWaits(db state.View, r *model.Router, peer string) string {
	other := db.Router(peer)
	switch theirs := other.PeeringWith(r.Name); {
	case other == nil:
		return fmt.Sprintf("router %s does not exist", peer)
	case theirs == nil && other.Origin.Kind != "":
		return fmt.Sprintf("router %s has no entry for %s in its peerings, or its object is invalid", peer, r.Name)
	case theirs == nil:
		return fmt.Sprintf("router %s has no entry for %s in its peerings", peer, r.Name)
	case r.PeeringWith(peer).Key == defaults.EndedPeeringKey(r.Name):
		return fmt.Sprintf(endedPeering, r.Name)
	case theirs.Key == defaults.EndedPeeringKey(peer):
		return fmt.Sprintf(endedPeering, peer)
	case theirs.Key != r.PeeringWith(peer).Key:
		return fmt.Sprintf("the entry of router %s has another key", peer)
	}
	return ""
}
