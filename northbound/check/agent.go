package check

import (
	"fmt"
	"time"

	"kvnet/model"
)

const (
	// agentRenewsBefore is far less than is left of a certificate with the default lifetime when it is renewed.
	agentRenewsBefore = 5 * 24 * time.Hour
	fullConntrack     = 80 // percent
)

// agentReport checks what the agent of a node reports. Its problems are part of the reason only if the node is COMPLETE.
func (c *checker) agentReport(n *model.Node, now time.Time) {
	h := c.DB.Host(n.Hostname)
	if h == nil || h.Agent.Version == "" {
		return
	}
	subject, r := "node "+n.Hostname, &h.Agent
	if c.DB.NodeState(n.Hostname) != model.NodeComplete {
		for _, text := range r.Problems {
			c.add(problem, "node", subject, text, on(n.Hostname, "fix that; kvnet agent check shows the result"))
		}
	}
	if end := r.CertificateExpiry; !end.IsZero() && end.Sub(now) < agentRenewsBefore {
		severity := warning
		if now.After(end) {
			severity = problem
		}
		c.add(severity, "certificate", subject, "its certificate is valid until "+end.Format(time.RFC3339), "see that kvnet agent runs there and reaches a server")
	}
	if r.ConntrackPercent >= fullConntrack {
		c.add(problem, "conntrack", subject, fmt.Sprintf("its conntrack table is %d%% full", r.ConntrackPercent),
			on(n.Hostname, "raise net.netfilter.nf_conntrack_max (with kube-proxy: its conntrack.min), or for the userspace datapath: ovs-appctl dpctl/ct-set-maxconns"))
	}
	var tooLarge []string
	have, need := r.MTU(r.DataInterface), 0
	for network := range c.DB.Networks() {
		if kind, ok := tunnelKinds[network.Type]; ok && have != 0 && int(network.MTU)+kind.overhead > have {
			tooLarge, need = append(tooLarge, network.ID), max(need, int(network.MTU)+kind.overhead)
		}
	}
	if len(tooLarge) > 0 {
		c.add(problem, "mtu", subject, fmt.Sprintf("its tunnels use %s, whose MTU %d is too small for the networks %s", r.DataInterface, have, some(tooLarge)),
			on(n.Hostname, "ip link set %s mtu %d; or lower the networks' mtu", r.DataInterface, need))
	}
}

// unsupported reports whether kvnet cannot serve a node. That is the one finding about it: all others would
// follow from it, and blame something else.
func (c *checker) unsupported(hostname string) bool {
	st := c.DB.NodeStatus(hostname)
	return st != nil && st.Unsupported
}
