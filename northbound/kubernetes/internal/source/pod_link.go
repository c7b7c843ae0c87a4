package source

import (
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/team"
)

// A pod that starts while Multus is away is Ready without its interface. Its annotation network-status and the switch port
// of its former sandbox can both remain, so this file goes by the state of the link.

type linkState int

const (
	linkUnknown linkState = iota
	linkWorks
	linkMissing
)

// LacksInterface reports whether a pod has no working interface with a name. While its node cannot tell, the last
// result holds, which the pod's Port has kept for a new leader.
func (in Input) LacksInterface(pod *Object, name string) bool {
	link := podLinkState.Of(in.DB.View, podLink{pod.VM.Node, pod.PodInterfaceID(name)})
	if link == linkUnknown {
		return in.ShownPort(pod, PortViewName(pod.Name, name)).State == team.PortUnbound
	}
	return link == linkMissing
}

type podLink struct{ hostname, id string }

var podLinkState = state.NewFact(func(db state.View, k podLink) linkState {
	if !reportsLinks.Of(db, k.hostname) {
		return linkUnknown
	}
	for link := range db.InterfacesByID(k.id) {
		isUnconfigured := link.IPRequest.State == model.IPPending || link.IPRequest.State == model.IPRefused
		if link.Hostname == k.hostname && !isUnconfigured && isUp(db, link) {
			return linkWorks
		}
	}
	return linkMissing
})

// isUp asks OpenFlow too, because an ovsdb-server that has just restarted knows the state of no link.
func isUp(db state.View, link *model.Interface) bool {
	if link.Up {
		return true
	}
	port := db.SwitchPort(db.Node(link.Hostname).IntegrationDPID(), link.Name)
	return port != nil && port.Enabled
}

// reportsLinks says that this leader has read a node's OVSDB, and is connected to its switch. As a fact, it keeps the
// node's other reports from queueing its pods and their Services.
var reportsLinks = state.NewFact(func(db state.View, hostname string) bool {
	node := db.Node(hostname)
	host := db.Host(hostname)
	if node == nil || host == nil || !host.Managed {
		return false
	}
	sw := db.Switch(node.IntegrationDPID())
	return sw != nil && sw.Connected
})
