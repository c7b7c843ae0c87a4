package model

import (
	"net/netip"
	"path"
	"strings"
)

// OriginPod is Origin.Kind of a pod's port.
const OriginPod = "Pod"

// PodPrefix begins the VMName of a pod's port. No name in Kubernetes has a colon, so a pod and a VM never share one.
const PodPrefix = "pod:"

// IsPod reports whether the port belongs to a pod, and not to a VM.
func (p *Port) IsPod() bool { return p.Origin.Kind == OriginPod }

// WorkloadKind is "pod" or "VM", for messages.
func (p *Port) WorkloadKind() string {
	if p.IsPod() {
		return "pod"
	}
	return "VM"
}

// CutPodPrefix returns a VMName, which may follow a namespace, without PodPrefix.
func CutPodPrefix(vmName string) (name string, isPod bool) {
	namespace, name := path.Split(vmName)
	name, isPod = strings.CutPrefix(name, PodPrefix)
	return namespace + name, isPod
}

// Workload returns "pod NAME" or "VM NAME" for such a VMName.
func Workload(vmName string) string {
	if name, isPod := CutPodPrefix(vmName); isPod {
		return "pod " + name
	}
	return "VM " + vmName
}

// IPRequestState says how far the CNI plugin's request for the addresses of a pod has come.
type IPRequestState uint8

// The states of an IPRequest.
const (
	IPNotRequested IPRequestState = iota
	IPPending
	IPGranted
	IPRefused
	// IPIgnored lets the pod start with an interface that passes nothing.
	IPIgnored
)

// IPRequest is what a host's OVSDB says about the addresses of a pod's interface. No tenant can write there.
type IPRequest struct {
	State IPRequestState
	// The rest is what was granted. The interface keeps it until its sandbox ends, whatever becomes of its port.
	NetworkID string
	MAC       MAC
	IP, IP6   netip.Addr
	// OmittedRoutes are the granted prefixes that the plugin has not routed, separated by spaces.
	OmittedRoutes string
}
