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

// agentReport checks what the agent of a node reports.
func (c *checker) agentReport(n *model.Node, now time.Time) {
	h := c.DB.Host(n.Hostname)
	if h == nil || h.Agent.Version == "" {
		return
	}
	subject, r := model.RefOf(n), &h.Agent
	for _, text := range r.Problems {
		f := c.addFor(warning, "node", subject, text, on(n.Hostname, "kvnet agent check")).
			causedBy(faultControl.on(n.Hostname), faultSetup.on(n.Hostname)).withEvidence("its agent reports: " + text)
		if c.DB.NodeState(n.Hostname) != model.NodeComplete {
			f.Severity = problem
		}
	}
	if end := r.CertificateExpiry; !end.IsZero() && end.Sub(now) < agentRenewsBefore {
		severity := warning
		if now.After(end) {
			severity = problem
		}
		c.addFor(severity, "certificate", subject, "its certificate is valid until "+end.Format(time.RFC3339), on(n.Hostname, "kvnet agent check; the agent must run and reach a server to renew it"))
	}
	if r.ConntrackPercent >= fullConntrack {
		c.addFor(problem, "conntrack", subject, fmt.Sprintf("its conntrack table is %d%% full", r.ConntrackPercent),
			on(n.Hostname, "raise net.netfilter.nf_conntrack_max (with kube-proxy: its conntrack.min), or for the userspace datapath: ovs-appctl dpctl/ct-set-maxconns"))
	}
	var tooLarge []string
	have, need := r.MTU(r.DataInterface), 0
	for network := range c.DB.Networks() {
		if kind, ok := tunnelKinds[network.Type]; ok && have != 0 && int(network.MTU)+kind.overhead > have {
			tooLarge, need = append(tooLarge, network.ID), max(need, int(network.MTU)+kind.overhead)
		}
	}
	if len(tooLarge) > 0 { // nodes with the same MTU share the finding
		c.add(problem, "mtu", "tunnel interfaces", fmt.Sprintf("MTU %d is too small for the networks %s", have, some(tooLarge)),
			fmt.Sprintf("on each affected node: ip link set INTERFACE mtu %d; or lower the networks' mtu", need)).
			establishes(faultMTU.on(n.Hostname)).affects(r.DataInterface + " of " + n.Hostname)
	}
}

// unsupported reports whether kvnet cannot serve a node. That is the one finding about it: all others would
// follow from it, and blame something else.
func (c *checker) unsupported(hostname string) bool {
	st := c.DB.NodeStatus(hostname)
	return st != nil && st.Unsupported
}
