package check

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"

	"kvnet/internal/quote"
	"kvnet/model"
	"kvnet/northbound/effect"
	"kvnet/southbound/flow"
	"kvnet/southbound/openflow"
	"kvnet/southbound/reconcile"
	"kvnet/southbound/tap"
)

// nodes checks the states of nodes, and whether routers have gateways.
func (c *checker) nodes() {
	serving := 0
	for n := range c.DB.Nodes() {
		subject, st, reason := "node "+n.Hostname, c.DB.NodeState(n.Hostname), c.DB.NodeReason(n.Hostname)
		host := c.DB.Host(n.Hostname)
		switch cure := "fix that on the host, or in the object that is named; kvnet then continues by itself"; {
		case !n.HasRole():
		case c.unsupported(n.Hostname):
			c.add(problem, "node", subject, "kvnet cannot serve it: "+reason, "see docs/troubleshooting.md, \"Unsupported hosts\"")
		case st != model.NodeComplete:
			c.add(problem, "node", subject, fmt.Sprintf("it is %s: %s", st, cmp.Or(reason, "its bridges are not connected")), cure)
		case host != nil && host.LockedOut:
			c.add(problem, "node", subject, "kvnet does not manage its bridges: "+host.Reason, "see docs/troubleshooting.md, \"Changes have no effect\"")
		case reason != "":
			c.add(warning, "node", subject, reason, cure)
		}
		if n.Drained {
			c.add(warning, "gateway", subject, "the gateway is drained", "when its maintenance is over: kvnet gateway undrain "+quote.Operand(n.Hostname))
		} else if n.IsGateway() && st == model.NodeComplete {
			serving++
		}
		if routers := slices.Sorted(c.DB.RoutersByGateway(n.Hostname)); len(routers) > 0 && !c.controls(n.GatewayDPID()) {
			c.add(problem, "gateway", subject, "kvnet doesn't control this gateway, so changes don't reach its routers: "+strings.Join(routers, ", "),
				"fix the connection of its "+n.GatewayBridge()+", or move the routers: kvnet gateway drain "+quote.Operand(n.Hostname))
		}
	}
	if serving == 1 && c.DB.Len(model.KindRouter) > 0 {
		c.add(warning, "gateway", "all routers", "only one gateway can serve, so none takes over if it fails", "give another worker enableGateway and gatewayBridgeName, add a node of type GATEWAY, or fix the others")
	}
}

// switches checks whether switches obey.
func (c *checker) switches() {
	for d, b := range c.bridges {
		sw, stopOther := c.DB.Switch(d), on(b.Node, "ovs-vsctl get-controller %s; stop any that is not a server of this cluster; then: ", b.Name)
		switch why := effect.Uncontrolled(sw); {
		case why == "", c.unsupported(b.Node):
		case sw == nil || !sw.Connected || sw.Silent:
			c.add(problem, "switch", b.String(), why, on(b.Node, "ovs-vsctl show; ovs-vswitchd has to run, and to reach the OpenFlow port of all servers"))
		case sw.Foreign:
			c.add(problem, "switch", b.String(), "another controller has taken it: "+why, stopOther+"kvnet adopt --yes --switch "+d.String())
		default:
			c.add(problem, "switch", b.String(), "another controller has taken it: "+why, stopOther+"kvnet cluster raise-epoch")
		}
	}
	for sw := range c.DB.Switches() {
		if _, ok := c.bridges[sw.DPID]; !ok && sw.Connected && c.DB.NodeByBridge(sw.DPID) == nil {
			c.add(warning, "switch", sw.DPID.String(), "a switch at "+sw.Address+" is connected that no node names", "write its node, or correct the datapath id in the node or on the bridge")
		}
	}
	for _, v := range c.Engine.Switches() {
		if v.Blocked != "" {
			c.add(problem, "switch", c.name(v.DPID), v.Blocked, "see step 7 of docs/moving-from-onos.md")
		}
	}
	for _, r := range c.Engine.Rules(reconcile.Filter{Failed: true}) {
		c.add(problem, "rules", c.name(r.Switch), fmt.Sprintf("a rule of %s is not in force (%s): %s", r.Owner, r.State, r.Reason), "kvnet get flows --owner "+quote.Shell(string(r.Owner)))
	}
}

func (c *checker) name(d model.DPID) string {
	if b, ok := c.bridges[d]; ok {
		return b.String()
	}
	return d.String()
}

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
			if r.Cookie&flow.CookieMask != flow.CookieMark && !tap.Owns(r.Cookie) && !effect.Learned(r.Table) {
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
		c.add(skipped, "foreign-rules", b.String(), "its rules can't be read: "+err.Error(), "try again")
	} else if len(examples) > 0 {
		example := fmt.Sprintf("one in table %d", first.Table)
		if examples[0].DecodeErr == nil {
			example = examples[0].Rule.String()
		}
		c.add(warning, "foreign-rules", b.String(), fmt.Sprintf("it has rules that are not kvnet's (%d), such as %s", count, example),
			"if nobody needs them, "+on(b.Node, "ovs-ofctl -O OpenFlow13 del-flows %s cookie=%#x/-1", b.Name, first.Cookie))
	}
}
