package server

import (
	"fmt"
	"slices"

	"kvnet/northbound/api"
	"kvnet/northbound/kubernetes"
)

// CheckNodeRoles warns of the roles that select every node, although their author is likely to mean some or none.
func (c *Config) CheckNodeRoles() (out []api.Finding) {
	for i, r := range c.NodeRoles {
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
		out = append(out, api.Finding{Severity: api.SeverityWarning, Check: "settings", Subject: "server " + c.Name,
			Found: fmt.Sprintf("--node-roles[%d] %s", i, found),
			Cure:  "name its nodes or a nodeSelector; if all nodes are meant, leave nodes out, and give a gateway runVMs: true"})
	}
	return out
}
