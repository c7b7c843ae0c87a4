package check

import (
	"fmt"
	"slices"
	"time"

	"kvnet/handlers/securitygroup"
	"kvnet/model"
	"kvnet/southbound/externalids"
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
		if c.fragmentDrops(n, text) || c.encryptionFailure(n, text) {
			continue
		}
		message, remedy := text, c.onAgent(n.Hostname, "kvnet agent check")
		if owners := c.ownersOfFullZone(n, text); len(owners) > 0 {
			message += "; it belongs to " + some(owners)
			remedy = "raise " + c.agentSetting(n.Hostname, "conntrack-zone-limit") + ", unless a VM opens too many connections; kvnet top shows the busiest"
		}
		if router := c.exhaustedRouter(text); router != nil {
			message += "; it belongs to " + model.RefOf(router).String()
			remedy = "kvnet top shows the busiest VMs; docs/reference/limits.md#node-egress describes the shares"
		}
		var uplink string
		if _, err := fmt.Sscanf(text, externalids.FlappingUplink, &uplink); err == nil {
			remedy = "make the host's network manager leave " + uplink + " alone: docs/reference/uplinks.md#network-managers"
		}
		f := c.addFor(warning, "node", subject, message, remedy).
			causedBy(faultControl.on(n.Hostname), faultSetup.on(n.Hostname)).withEvidence("its agent reports: " + text)
		if c.DB.NodeState(n.Hostname) != model.NodeComplete {
			f.Severity = problem
		}
	}
	if r.SwitchVersion != "" && r.SwitchVersion != r.Version { // nodes with the same versions share the finding
		c.add(warning, "node", "outdated switches", fmt.Sprintf("kvnet switch runs in version %s beside agents of version %s", r.SwitchVersion, r.Version),
			"restart them with the new version, one node at a time: docs/reference/open-vswitch.md#restarting-a-switch").affectsObjects(linkToNode(n.Hostname))
	}
	if end := r.CertificateExpiry; !end.IsZero() && end.Sub(now) < agentRenewsBefore {
		severity := warning
		if now.After(end) {
			severity = problem
		}
		c.addFor(severity, "certificate", subject, "its certificate is valid until "+end.Format(time.RFC3339), c.onAgent(n.Hostname, "kvnet agent check; the agent must run and reach a server to renew it"))
	}
	if r.ConntrackPercent >= fullConntrack {
		c.addFor(problem, "conntrack", subject, fmt.Sprintf("its conntrack table is %d%% full", r.ConntrackPercent),
			on(n.Hostname, "raise net.netfilter.nf_conntrack_max (with kube-proxy: its conntrack.min), or for the userspace datapath: ovs-appctl dpctl/ct-set-maxconns"))
	}
	var tooLarge []string
	have, need := r.MTU(r.DataInterface), 0
	for network := range c.DB.Networks() {
		if length := int(network.TaggedMTU()) + c.overhead(network.Type); slices.Contains(tunnelKinds, network.Type) && have != 0 && length > have {
			tooLarge, need = append(tooLarge, nameForMTU(network)), max(need, length)
		}
	}
	if len(tooLarge) > 0 { // nodes with the same MTU share the finding
		c.add(problem, "mtu", "tunnel interfaces", fmt.Sprintf("MTU %d is too small for the networks %s", have, some(tooLarge)),
			fmt.Sprintf("on each affected node: ip link set INTERFACE mtu %d; or lower the networks' mtu", need)).
			establishes(faultMTU.on(n.Hostname)).affects(r.DataInterface + " of " + n.Hostname)
	}
}

// connectionLog reports a node with logged ports whose packets nobody reads.
func (c *checker) connectionLog(n *model.Node) {
	h := c.DB.Host(n.Hostname)
	if h != nil && h.Agent.Version != "" || !c.hasLoggedPorts(n) {
		return
	}
	if st := c.DB.NodeStatus(n.Hostname); st != nil && st.Unconfirmed { // its agent's report has not been read
		return
	}
	missing := "the connections of its VMs"
	if !n.RunsVMs() {
		missing = "the SNAT ports of its routers"
	}
	c.addFor(warning, "node", model.RefOf(n), missing+" are not logged, because it has no agent", "run kvnet agent there: docs/reference/agent.md#setup").
		causedBy(faultControl.on(n.Hostname), faultSetup.on(n.Hostname))
}

func (c *checker) hasLoggedPorts(n *model.Node) bool {
	sources := securitygroup.LogOn(c.DB.CacheFacts(), n.Hostname)
	return !sources.IsEmpty()
}

// stoppedAgent reports a node whose agent has run before. That is a warning, because its VMs keep their traffic.
func (c *checker) stoppedAgent(n *model.Node) {
	remedy := on(n.Hostname, "systemctl start kvnet-agent; journalctl -u kvnet-agent says why it stopped")
	if n.Origin.Name != "" {
		remedy = "check the kvnet-agent pod of " + n.Hostname + " and its log (docs/tasks/diagnose.md#read-the-logs); if there is none, check the chart's agents.nodeSelector and agents.tolerations"
	}
	f := c.addFor(warning, "node", model.RefOf(n), "its agent is not running", remedy).affects("certificate renewal", "conntrack limits", "uplink changes")
	if c.hasLoggedPorts(n) {
		f.affects("the connection log")
	}
	if c.needsCopies(n) {
		f.affects("the connections of migrating VMs")
	}
	if n.HasNodeEgress() {
		f.affects("the node egress's limits and probes")
	}
}

// ownersOfFullZone names the networks and routers that use a conntrack zone on a node, if its agent's problem is about one.
func (c *checker) ownersOfFullZone(n *model.Node, problem string) (owners []string) {
	var zone uint16
	if _, err := fmt.Sscanf(problem, externalids.FullZone, &zone); err != nil {
		return nil
	}
	for st := range c.DB.NetworkStatuses() {
		if st.Zone == zone {
			owners = append(owners, model.Ref{Kind: model.KindNetwork, Key: st.ID}.String())
		}
	}
	for st := range c.DB.RouterStatuses() {
		// A combined node has a router's stored zones as a worker, and others as a gateway.
		if st.Zone != 0 && slices.Contains(slices.Concat(model.RouterZones(st.Zone), model.RouterZones(st.ZoneOn(n))), zone) {
			owners = append(owners, model.Ref{Kind: model.KindRouter, Key: st.Name}.String())
		}
	}
	return owners
}

// exhaustedRouter returns the router of the node egress that an agent's problem is about, or nil.
func (c *checker) exhaustedRouter(problem string) *model.Router {
	var address string
	if _, err := fmt.Sscanf(problem, externalids.ExhaustedRouter, &address); err != nil {
		return nil
	}
	for r := range c.DB.Routers() {
		if r.External != nil && r.SNATIP().String() == address && c.DB.Network(r.External.NetworkID).IsNodeEgress() {
			return r
		}
	}
	return nil
}

// unsupported reports whether kvnet cannot serve a node. That is the one finding about it: all others would
// follow from it, and blame something else.
func (c *checker) unsupported(hostname string) bool {
	st := c.DB.NodeStatus(hostname)
	return st != nil && st.Unsupported
}
