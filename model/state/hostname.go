package state

import (
	"iter"
	"strings"

	"kvnet/model"
)

var (
	portByHostName         = by("host-name", func(p *model.Port) []string { return one(hostNameKey(p.NetworkID, p.HostName())) })
	loadBalancerByHostName = by("host-name", func(l *model.LoadBalancer) []string { return one(hostNameKey(l.NetworkID, l.HostName())) })
)

func hostNameKey(networkID, label string) string { return strings.ToLower(label) + "." + networkID }

// PortsByHostName iterates over the ports of a network that have a DNS label, in upper or lower case.
func (v View) PortsByHostName(networkID, label string) iter.Seq[*model.Port] {
	return list(v, typed(v.t).ports, portByHostName, hostNameKey(networkID, label))
}

// LoadBalancersByHostName is PortsByHostName for load balancers.
func (v View) LoadBalancersByHostName(networkID, label string) iter.Seq[*model.LoadBalancer] {
	return list(v, typed(v.t).loadBalancers, loadBalancerByHostName, hostNameKey(networkID, label))
}
