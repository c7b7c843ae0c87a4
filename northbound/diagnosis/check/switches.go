package check

import (
	"context"
	"fmt"
	"iter"

	"kvnet/model"
	"kvnet/northbound/diagnosis"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
	"kvnet/southbound/reconcile"
	"kvnet/southbound/tap"
)

// reservedBridges returns the tenant bridges of the networks that wait for their segment id.
func (c *checker) reservedBridges() map[model.DPID]bool {
	bridges := map[model.DPID]bool{}
	for o := range c.DB.Objects(model.KindHoldDown) {
		if segment := o.(*model.HoldDown).Segment; segment != 0 && c.DB.NetworkBySegment(segment) != nil {
			for n := range c.DB.Nodes() {
				bridges[model.TenantDPID(n.Hostname, segment)] = true
			}
		}
	}
	return bridges
}

// switches reports unknown switches, and rules that are not installed.
func (c *checker) switches() {
	reserved := c.reservedBridges()
	for sw := range c.DB.Switches() {
		if _, ok := c.bridges[sw.DPID]; !ok && sw.Connected && !reserved[sw.DPID] && c.DB.NodeByBridge(sw.DPID) == nil {
			c.add(warning, "switch", c.name(sw.DPID), "it is connected, but belongs to no node",
				"create its node with kvnet apply, or set a node's integrationBridge or tunnelBridge to "+sw.DPID.String()+
					"; if you have deleted its node, run kvnet agent cleanup on that host, which disconnects its VMs")
		}
	}
	for _, v := range c.Engine.Switches() {
		if v.Blocked != "" {
			c.add(problem, "switch", c.name(v.DPID), v.Blocked, "kvnet adopt; see step 7 of docs/tasks/moving-from-onos.md")
		}
	}
	for _, r := range c.Engine.Rules(reconcile.Filter{Failed: true}) {
		c.add(problem, "rules", c.name(r.Switch), fmt.Sprintf("rules are not installed (%s): %s", r.State, r.Reason), "kvnet get flows --switch "+r.Switch.String()).
			affects(string(r.Owner))
	}
}

// strays reports copies of nodes, and hosts whose nodes do not exist.
func (c *checker) strays() {
	for _, s := range c.Strays {
		subject := "host " + s.Address.String()
		if s.Node != "" && c.DB.Len(model.KindNode) == 0 {
			c.add(problem, "store", "the cluster", "its store has no nodes, but hosts that have enrolled connect to it",
				"restart the servers with the right --data-dir, or restore a backup; without one, create all objects again and run kvnet adopt").
				affectsObjects(linkToNode(s.Node))
			continue
		}
		if s.Node != "" {
			c.add(warning, "node", subject, fmt.Sprintf("it has a certificate for node %s, which does not exist", s.Node),
				"create the node and give its agent a new join token; or, if its VMs are no longer needed, stop the agent, and "+on(s.Address.String(), "kvnet agent cleanup")).
				handledBy("it refuses that host's switches")
			continue
		}
		original := "switch " + s.DPID.String()
		if b, ok := c.bridges[s.DPID]; ok {
			original = "node " + b.Node
		}
		c.add(problem, "copy", subject, fmt.Sprintf("it has the identity of %s at %s, as a copy of its disk would", original, s.Holder),
			"give the copy a node and a join token of its own, and new MACs for bridges that you created; see docs/reference/agent.md#copies-of-a-node").
			handledBy("it refuses that host's switches")
	}
}

func (c *checker) name(d model.DPID) string { return diagnosis.SwitchName(c.DB, c.bridges, d) }

// foreignRules checks whether a switch has rules of somebody else. Kvnet never removes them.
func (c *checker) foreignRules(ctx context.Context, d model.DPID) {
	s, b := c.Session(d), c.bridges[d]
	if s == nil || !c.controls(d) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	count, first := 0, openflow.FlowQuery{Mask: ^uint64(0)}
	err := s.EachFlow(ctx, openflow.FlowQuery{Table: 0xff}, func(rules iter.Seq[*openflow.FlowStats]) {
		for r := range rules {
			if r.Cookie&flow.CookieMask != flow.CookieMark && !tap.Owns(r.Cookie) && !diagnosis.Learned(r.Table) {
				if count++; count == 1 {
					first.Table, first.Cookie = r.Table, r.Cookie
				}
			}
		}
	})
	var examples []openflow.FlowEntry
	if err == nil && count > 0 {
		examples, err = s.Flows(ctx, first)
	}
	if err != nil {
		c.add(skipped, "foreign-rules", b.String(), "its rules cannot be read: "+err.Error(), retry).causedBy(faultControl.on(b.Node))
	} else if len(examples) > 0 {
		example := fmt.Sprintf("one in table %d", first.Table)
		if examples[0].DecodeErr == nil {
			example = examples[0].Rule.String()
		}
		c.add(warning, "foreign-rules", b.String(), fmt.Sprintf("it has rules that are not kvnet's (%d), such as %s", count, example),
			"if nobody needs them, "+c.onSwitch(b.Node, "ovs-ofctl -O OpenFlow13 del-flows %s cookie=%#x/-1", b.Name, first.Cookie))
	}
}
