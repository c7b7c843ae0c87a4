package check

import (
	"slices"

	"kvnet/model"
)

// connectionCopies reports the workers to and from which a VM migrates without its conntrack entries.
func (c *checker) connectionCopies() {
	workers := slices.DeleteFunc(slices.Collect(c.DB.Workers()), func(n *model.Node) bool { return !c.needsCopies(n) })
	if len(workers) < 2 {
		return
	}
	for _, n := range workers {
		h := c.DB.Host(n.Hostname)
		if h == nil || !h.Managed || h.Agent.Version != "" {
			continue
		}
		// The nodes share the finding.
		c.add(warning, "node", "live migration", "some workers have no agent to copy the connections of a migrating VM, so those can hang",
			"run kvnet agent there: docs/reference/agent.md#setup").affectsObjects(linkToNode(n.Hostname))
	}
}

// needsCopies leaves out the userspace datapath, where no agent would help.
func (c *checker) needsCopies(n *model.Node) bool {
	st := c.DB.NodeStatus(n.Hostname)
	policy := c.DB.Policy()
	return !n.IsDedicatedGateway() && st != nil && st.KernelDatapath && policy != nil && policy.SecurityGroups != model.SecurityGroupsOff
}
