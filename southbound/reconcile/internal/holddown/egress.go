package holddown

import (
	"slices"

	"kvnet/model"
)

// agentsBehind names the nodes whose agents have yet to delete the conntrack entries of an address of the node egress.
func (p *poll) agentsBehind(holds []*model.HoldDown) (nodes []string) {
	if p.add == nil { // they would never be told
		return nil
	}
	for _, h := range holds {
		for _, hostname := range h.EgressHosts {
			if p.now.NeedsEgressCleanup(h, hostname) && p.awaitsAgent(h, hostname) {
				nodes = append(nodes, hostname)
			}
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// awaitsAgent is false for an agent that will never confirm: one of a deleted node, or of a host whose OVSDB
// kvnet does not read.
func (p *poll) awaitsAgent(h *model.HoldDown, hostname string) bool {
	if status := p.now.NodeStatus(hostname); status == nil || !status.InterfacesKnown {
		return false
	}
	host := p.now.Host(hostname)
	if host == nil || !host.Managed {
		return true
	}
	return host.Agent.Version != "" && (!h.RulesGone || host.Agent.EgressCleaned < h.Modified)
}

// rulesAreGone reports whether the switches have confirmed all hold-downs of an identifier.
func rulesAreGone(holds []*model.HoldDown) bool {
	return !slices.ContainsFunc(holds, func(h *model.HoldDown) bool { return !h.RulesGone })
}

func withRulesGone(holds []*model.HoldDown) (edited []*model.HoldDown) {
	for _, h := range holds {
		next := *h
		next.RulesGone = true
		edited = append(edited, &next)
	}
	return edited
}
