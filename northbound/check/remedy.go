package check

import (
	"strings"

	"kvnet/internal/quote"
	"kvnet/model"
	"kvnet/northbound/internal/defaults"
)

// This file words the remedies that depend on who owns an object. kvnet would undo an edit of what comes from Kubernetes.

// originOf returns the Kubernetes object that a stored one comes from. Its Name is empty if none is known.
func (c *checker) originOf(ref model.Ref) model.Origin {
	if o, ok := c.DB.Get(ref.Kind, ref.Key).(interface{ WrittenBy() *model.Origin }); ok {
		return *o.WrittenBy()
	}
	return model.Origin{}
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
	case ref.Kind == model.KindNode:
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

// addGateway says how to get a gateway. which is "a" or "another".
func (c *checker) addGateway(which string) string {
	if c.hasKubernetesNodes() {
		return "select " + which + " node in the chart's gateways, or with nodeEgress and nodeEgressSelector"
	}
	return "give " + which + " worker enableGateway and gatewayBridgeName, or add a node of type GATEWAY"
}

// poolField returns the name that a network's ipPool has for its owner.
func poolField(n *model.Network) string {
	if n.IsTeams() {
		return "pool"
	}
	return "ipPool"
}
