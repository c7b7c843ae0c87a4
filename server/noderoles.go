package server

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"kvnet/northbound/api"
	"kvnet/northbound/kubernetes"
)

// CheckNodeRoles warns of the roles that select every node, although their author is likely to mean some or none,
// and of several nodes that are written as one.
func (c *Config) CheckNodeRoles() (out []api.Finding) {
	for i, r := range c.NodeRoles {
		for _, name := range r.Nodes {
			if strings.ContainsAny(name, ",; ") {
				out = append(out, c.settingWarning(fmt.Sprintf("--node-roles[%d] has %q in nodes, which is one name, and no node can have it", i, name),
					"write each node as an item of the list, as in nodes: [a, b]"))
			}
		}
		if len(r.Nodes) > 0 || len(r.NodeSelector) > 0 {
			continue
		}
		var found string
		switch runsVMs := func(later kubernetes.NodeRole) bool { return later.RunVMs }; {
		case r.Gateway != "" && !slices.ContainsFunc(c.NodeRoles[i:], runsVMs):
			found = "selects every node, which makes all of them gateways that run no VMs"
		case r.Nodes != nil:
			found = "has an empty list of nodes, which selects every node"
		default:
			continue
		}
		out = append(out, c.settingWarning(fmt.Sprintf("--node-roles[%d] %s", i, found),
			"name its nodes or a nodeSelector; if all nodes are meant, leave nodes out, and give a gateway runVMs: true"))
	}
	return out
}

// checkReplacedUplinks warns of an uplink that a later role replaces on all of its nodes. To replace it on some is an exception, and meant.
func (c *Config) checkReplacedUplinks() (out []api.Finding) {
	for i, r := range c.NodeRoles {
		for _, network := range slices.Sorted(maps.Keys(r.Uplinks)) {
			if other, name := replacement(r, network, c.NodeRoles[i+1:]); other != "" {
				out = append(out, c.settingWarning(
					fmt.Sprintf("the uplink %s to physical network %s has no effect: a later entry gives the same nodes %s to %s", r.Uplinks[network], network, name, other),
					"give each physical network one interface of its own, in the chart's uplinks and gateways or in --node-roles; "+
						"use VLANs for several networks on one interface, and a bond for several interfaces"))
			}
		}
	}
	return out
}

// replacement returns the uplink that takes the network or the interface of one of r's uplinks on all of r's nodes, if any.
func replacement(r kubernetes.NodeRole, network string, later kubernetes.NodeRoles) (otherNetwork, otherInterface string) {
	for _, l := range later {
		for _, other := range slices.Sorted(maps.Keys(l.Uplinks)) {
			sameNetwork := other == network
			sameInterface := l.Uplinks[other] == r.Uplinks[network]
			if sameNetwork != sameInterface && covers(l, r) {
				return other, l.Uplinks[other]
			}
		}
	}
	return "", ""
}

// covers reports whether outer selects every node that inner can select.
func covers(outer, inner kubernetes.NodeRole) bool {
	for label, value := range outer.NodeSelector {
		if has, ok := inner.NodeSelector[label]; !ok || has != value {
			return false
		}
	}
	isLeftOut := func(node string) bool { return !slices.Contains(outer.Nodes, node) }
	return len(outer.Nodes) == 0 || len(inner.Nodes) > 0 && !slices.ContainsFunc(inner.Nodes, isLeftOut)
}
