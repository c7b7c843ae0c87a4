// Package istio has what kvnet knows about the service mesh Istio.
package istio

import (
	"cmp"
	"slices"
)

// SidecarPorts are the TCP ports that Istio reserves in a pod. The CNI plugin runs before any container, and cannot
// tell whether a sidecar will follow. So no pod forwards them to its VM.
var SidecarPorts = []uint16{15000, 15001, 15002, 15004, 15006, 15008, 15020, 15021, 15053, 15090}

// IsSidecarPort reports whether a TCP port is one of SidecarPorts.
func IsSidecarPort(port uint16) bool { return slices.Contains(SidecarPorts, port) }

// The labels that put a pod into the mesh.
const (
	InjectLabel    = "sidecar.istio.io/inject"
	ModeLabel      = "istio.io/dataplane-mode"
	namespaceLabel = "istio-injection"
	revisionLabel  = "istio.io/rev"
)

// HasSidecar reports whether the labels of a pod and of its namespace ask for a sidecar.
func HasSidecar(pod, namespace map[string]string) bool {
	if pod[InjectLabel] == "false" || namespace[namespaceLabel] == "disabled" {
		return false
	}
	return pod[InjectLabel] == "true" || namespace[namespaceLabel] == "enabled" || pod[revisionLabel] != "" || namespace[revisionLabel] != ""
}

// IsAmbient reports whether they ask for the node's proxy.
func IsAmbient(pod, namespace map[string]string) bool {
	return cmp.Or(pod[ModeLabel], namespace[ModeLabel]) == "ambient"
}
