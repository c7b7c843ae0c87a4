package check

import (
	"strings"

	"kvnet/internal/quote"
	"kvnet/model"
	"kvnet/model/defaults"
)

// This file words the remedies that depend on who owns an object. kvnet would undo an edit of what comes from Kubernetes.

// originOf returns the Kubernetes object that a stored one comes from. Its Name is empty if none is known.
func (c *checker) originOf(ref model.Ref) model.Origin {
	return model.OriginOf(c.DB.Get(ref.Kind, ref.Key))
}

// edit says how to change an object.
func (c *checker) edit(ref model.Ref) string {
	origin := c.originOf(ref)
	if origin.Name == "" {
		return command("edit", ref)
	}
	resource := strings.ToLower(origin.Kind)
	if origin.Kind == defaults.ServiceOrigin {
		resource = "service"
	}
	line := "kubectl edit " + resource + " " + quote.Operand(origin.Name)
	switch {
	case ref.Kind == model.KindNode && c.usesChart():
		return "set the chart's gateways and uplinks, or the annotations that override them with " + line
	case origin.Namespace != "":
		return line + " -n " + origin.Namespace
	}
	return line
}

// hasKubernetesNodes reports whether the roles of nodes come from Kubernetes.
func (c *checker) hasKubernetesNodes() bool {
	for n := range c.DB.Nodes() {
		if n.Origin.Name != "" {
			return true
		}
	}
	return false
}

// usesChart reports whether the chart has installed kvnet. The other manifests run no agents.
func (c *checker) usesChart() bool {
	for n := range c.DB.Nodes() {
		if host := c.DB.Host(n.Hostname); n.Origin.Name != "" && host != nil && host.Agent.Version != "" {
			return true
		}
	}
	return false
}

// addGateway says how to get a gateway. which is "a" or "another".
func (c *checker) addGateway(which string) string {
	switch {
	case c.usesChart():
		return "select " + which + " node in the chart's gateways, or with nodeEgress and nodeEgressSelector"
	case c.hasKubernetesNodes():
		return "give " + which + " Node the annotations gateway-config and physnet-config (docs/reference/kubernetes-onos.md#nodes)"
	}
	return "give " + which + " worker enableGateway and gatewayBridgeName, or add a node of type GATEWAY"
}

// setServers says how to give all servers a boolean flag with the value true.
func (c *checker) setServers(flag string) string {
	if c.usesChart() {
		return "set the chart value servers.settings." + flag + "=true"
	}
	return "start all servers with --" + flag + "=true"
}

// agentSetting returns the name that a flag of a node's agent has for its administrator.
func (c *checker) agentSetting(node, flag string) string {
	if c.originOf(nodeRef(node)).Name != "" {
		return "the chart value agents.settings." + flag
	}
	return "--" + flag + " of the agent on " + node
}

// onAgent is on for a command of a node's agent. A node of Kubernetes has that only in a pod.
func (c *checker) onAgent(node, format string, args ...any) string {
	if c.originOf(nodeRef(node)).Name == "" {
		return on(node, format, args...)
	}
	return inPod("kvnet-agent", node) + shellf(format, args...)
}

// onSwitch is on for a command of Open vSwitch.
func (c *checker) onSwitch(node, format string, args ...any) string {
	if !c.hasSwitchPod(node) {
		return on(node, format, args...)
	}
	return inPod("kvnet-switch", node) + shellf(format, args...)
}

// hasSwitchPod reports whether a node's Open vSwitch is the chart's, so that the host has none of its commands.
func (c *checker) hasSwitchPod(node string) bool {
	host := c.DB.Host(node)
	return host != nil && host.Agent.SwitchVersion != "" && c.originOf(nodeRef(node)).Name != ""
}

func inPod(daemonSet, node string) string {
	return "with kubectl exec in the " + daemonSet + " pod of " + node + " (docs/tasks/diagnose.md#read-the-logs): "
}
