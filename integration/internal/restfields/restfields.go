// Package restfields is package rulefields for random tests that write their objects through REST.
package restfields

import (
	"encoding/json"
	"maps"
	"testing"

	"kvnet/internal/test/rulefields"
	"kvnet/model"
	"kvnet/northbound/api"
)

// notInBodies are set by the server, or for Kubernetes.
var notInBodies = []string{
	"FloatingIP.Origin", "FloatingIP.UseGatewayMAC", "LoadBalancer.Instances", "LoadBalancer.Origin", "Network.ClusterPrefixes", "Network.Origin",
	"Port.IPGiven", "Port.Incarnation", "Port.InterfaceIDs", "Port.Origin", "Router.Origin", "SecurityGroup.Origin", "SecurityGroup.Salt",
	"FirewallPolicy.NamedByPorts", "FirewallPolicy.Origin", "Port.FirewallPolicies", "Network.ExternalIPv4", "Network.NoDefaultDNS",
	"FirewallPolicy.Rules.Peer", "SecurityGroup.Rules.Peer", "Network.Shared", "Port.Labels",
	"Router.Peerings.Discoverable", // It has no effect without a namespace.
}

// Add records the object that a request would create. kind is that of its route.
func Add(t testing.TB, drawn rulefields.Drawn, kind string, body any) {
	t.Helper()
	text, err := json.Marshal(body)
	if err != nil {
		t.Fatal(err)
	}
	o, err := decoders[kind](text)
	if err != nil {
		t.Fatalf("read the body of a %s: %v", kind, err)
	}
	drawn.Add(o)
}

var decoders = map[string]func([]byte) (model.Object, error){
	"network": decode[api.Network], "port": decode[api.Port], "router": decode[api.Router],
	"floating-ip": decode[api.FloatingIP], "loadbalancer": decode[api.LoadBalancer], "security-group": decode[api.SecurityGroup],
	"firewall-policy": decode[api.FirewallPolicy],
}

func decode[T any, B interface {
	*T
	api.Body
	Apply(model.Object) model.Object
}](text []byte) (model.Object, error) {
	body, err := api.Decode[T, B](text)
	if err != nil {
		return nil, err
	}
	return body.Apply(nil), nil
}

// Check is Drawn.Check for the fields that a request can set.
func Check(t testing.TB, drawn rulefields.Drawn, except map[string]string) {
	t.Helper()
	all := map[string]string{}
	for _, path := range notInBodies {
		all[path] = "no request sets it"
	}
	maps.Copy(all, except)
	drawn.Check(t, all)
}
