package check

import (
	"cmp"
	"fmt"
	"slices"

	"kvnet/internal/quote"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/northbound/diagnosis"
)

// nodes checks the control connections, bridges and uplinks of all nodes.
func (c *checker) nodes() {
	uncontrolled := c.uncontrolledBridges()
	for n := range c.DB.Nodes() {
		c.node(n, uncontrolled[n.Hostname])
	}
}

// uncontrolledBridges returns the bridges that kvnet cannot program, sorted, by node.
func (c *checker) uncontrolledBridges() map[string][]model.DPID {
	byNode := map[string][]model.DPID{}
	for d, b := range c.bridges {
		if !c.controls(d) {
			byNode[b.Node] = append(byNode[b.Node], d)
		}
	}
	for _, list := range byNode {
		slices.Sort(list)
	}
	return byNode
}

func (c *checker) node(n *model.Node, uncontrolled []model.DPID) {
	switch name := n.Hostname; {
	case !n.HasRole():
	case c.unsupported(name):
		c.outage(name, c.addFor(problem, "node", nodeRef(name), "kvnet cannot serve it: "+c.DB.NodeReason(name),
			`see "Unsupported hosts" in docs/reference/troubleshooting.md, or: kvnet delete node `+quote.Operand(name)))
	default:
		host := cmp.Or(c.DB.Host(name), &model.Host{})
		c.disconnected(n, host, uncontrolled)
		c.takenOver(name, uncontrolled)
		c.setup(n, host)
		c.carriers(n, host)
	}
}

// outage marks a finding as the reason why kvnet cannot program a node.
func (c *checker) outage(node string, f *finding) {
	f.about(nodeRef(node)).establishes(faultControl.on(node)).affectsObjects(c.workloadsOn(node)...).handledBy(c.failovers(node)...)
}

// disconnected reports the bridges of a node that do not respond. OVSDB tells a dead host from a dead switch.
func (c *checker) disconnected(n *model.Node, host *model.Host, uncontrolled []model.DPID) {
	var names []string
	for _, d := range uncontrolled {
		if !decide.Responds(c.DB, d) {
			names = append(names, c.bridges[d].Name)
		}
	}
	if len(names) == 0 {
		return
	}
	found := "no OpenFlow response from " + some(sortedSet(names))
	if m := host.Misconfiguration; m.Cause != "" {
		c.outage(n.Hostname, c.addFor(problem, "node", model.RefOf(n), m.Cause+": "+found, m.Remedy))
		return
	}
	remedy := c.onSwitch(n.Hostname, "ovs-appctl version; if that fails, start Open vSwitch; else let the host reach the controllers that ovs-vsctl show lists")
	if c.hasSwitchPod(n.Hostname) {
		remedy = "check the kvnet-switch pod of " + n.Hostname + " and its log (docs/tasks/diagnose.md#read-the-logs); if it runs, let the host reach the servers' OpenFlow port"
	}
	switch {
	case host.LockedOut, len(host.Faults) > 0: // their findings add the reason
		remedy = c.inspectHost(n.Hostname)
	case host.Reason != "" && !host.Reachable:
		found = "the host or its Open vSwitch is down or unreachable: " + found
		remedy = fmt.Sprintf("ping %s, its managementIp; then %s", n.ManagementIP, remedy)
	case !decide.AnyConnected(c.DB, n, true):
		found = "ovs-vswitchd is down or cannot reach the servers: " + found
	}
	if !host.Managed && c.DB.NodeState(n.Hostname) == model.NodeInit {
		remedy += "; the node's integrationBridge and tunnelBridge must be the bridges' datapath ids"
	}
	c.outage(n.Hostname, c.addFor(problem, "node", model.RefOf(n), found, remedy).causedBy(faultNoController.on(n.Hostname)))
}

// takenOver reports the bridges of a node that respond, and have another master.
func (c *checker) takenOver(node string, uncontrolled []model.DPID) {
	var names []string
	var sw *model.Switch
	for _, d := range uncontrolled {
		if decide.Responds(c.DB, d) {
			names, sw = append(names, c.bridges[d].Name), cmp.Or(sw, c.DB.Switch(d))
		}
	}
	if sw == nil {
		return
	}
	reclaim := "kvnet cluster raise-epoch"
	if sw.Foreign {
		reclaim = "kvnet adopt --yes for all switches, or kvnet adopt --yes --switch " + sw.DPID.String()
	}
	c.outage(node, c.add(problem, "switch", some(names)+" of "+node, "another controller has taken it: "+diagnosis.Uncontrolled(sw),
		c.onSwitch(node, "ovs-vsctl get-controller %s; stop any that is not a server of this cluster; then: ", names[0])+reclaim))
}

// adoptHost is the remedy for a host that another cluster or a newer leader manages.
const adoptHost = `kvnet adopt shows what this cluster would take over; see "Switch ownership" in docs/reference/cluster.md`

func (c *checker) inspectHost(node string) string {
	if host := c.DB.Host(node); host != nil && host.LockedOut {
		return adoptHost
	}
	return c.onSwitch(node, "ovs-vsctl show; correct the host, or the node's bridges and phyIntfs: ") + c.edit(nodeRef(node))
}

// setup reports what keeps kvnet from configuring a node's bridges.
func (c *checker) setup(n *model.Node, host *model.Host) {
	name, nodeState := n.Hostname, c.DB.NodeState(n.Hostname)
	report := func(severity, found, remedy string) *finding {
		return c.addFor(severity, "node", nodeRef(name), found, remedy).causedBy(faultControl.on(name))
	}
	switch unmanaged := "kvnet does not manage its bridges: " + host.Reason; {
	case host.LockedOut:
		report(problem, unmanaged, adoptHost).withEvidence(host.Reason)
	case host.Misconfiguration.Cause != "":
		report(warning, "kvnet does not manage its bridges: "+host.Misconfiguration.Cause, host.Misconfiguration.Remedy).establishes(faultOVSDB.on(name))
	case host.Reason != "":
		report(warning, unmanaged, c.reachOVSDB(n)).withEvidence(host.Reason).establishes(faultOVSDB.on(name))
	}
	for _, text := range host.Faults {
		report(warning, text, c.inspectHost(name)).withEvidence(text).establishes(faultSetup.on(name))
	}
	for _, text := range host.OtherFaults {
		if !slices.Contains(host.Agent.Problems, text) && !isPortConflict(host, text) { // see agentReport
			report(warning, text, c.inspectHost(name)).withEvidence(text)
		}
	}
	if nodeState != model.NodeComplete { // this makes its cause a problem
		found := fmt.Sprintf("it is %s: %s", nodeState, cmp.Or(c.DB.NodeReason(name), "its bridges are not connected"))
		f := report(problem, found, c.inspectHost(name)).causedBy(faultSetup.on(name)).establishes(faultNotReady.on(name))
		for _, p := range n.PhysIntfs {
			if n.IsGateway() {
				f.causedBy(faultCarrier.onUplinks(name, p.Network)...)
			}
		}
	}
}

func (c *checker) reachOVSDB(n *model.Node) string {
	return c.onSwitch(n.Hostname, "ovs-vsctl get-manager; ovsdb-server must run, and listen at the node's managementIp %s; "+
		"start the agent, or run ovs-vsctl set-manager as in docs/reference/server.md", n.ManagementIP)
}

// carriers reports the uplinks of a node that are down. That is a warning on a worker where no VM uses them.
func (c *checker) carriers(n *model.Node, host *model.Host) {
	for _, p := range n.PhysIntfs {
		if !diagnosis.UplinkDown(c.DB.View, n, p) {
			continue
		}
		severity, vms := warning, c.vmsBehind(n.Hostname, p.Network)
		if len(vms) > 0 {
			severity = problem
		}
		found := fmt.Sprintf("interface %s to physical network %s is down", p.Intf, p.Network)
		remedy := on(n.Hostname, "ip link set %s up; if it has no carrier, check its cable and its port on the physical switch", p.Intf)
		if ports := host.Agent.BlockedPorts[p.Intf]; ports != "" {
			found += ", because its spanning tree does not forward on " + ports
			remedy = "a new port waits 30 s by default; if it stays blocked, look for a loop; if the bridge cannot form one, " +
				on(n.Hostname, "ip link set %s type bridge stp_state 0, and the same in the host's network configuration", p.Intf)
		}
		c.addFor(severity, "node", model.RefOf(n), found, remedy).
			establishes(faultCarrier.onUplinks(n.Hostname, p.Network)...).affectsObjects(vms...).withEvidence(found).
			causedBy(faultSetup.on(n.Hostname)) // an interface that does not exist is down too
	}
}
