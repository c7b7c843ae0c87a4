// Package vmport decides about the ports of a VM. [Decide] is a pure function from one snapshot to ordered writes and
// findings.
//
// A port belongs to an interface of a VM, and keeps its address for as long as the VM exists: while it is stopped,
// and when it starts with another MAC. What is invalid in a VM leaves its port as it is, but never keeps a grant.
//
// plan.go has the order of the writes for a VM, and request.go that of the decisions for one interface. Each of those
// has a file: its network (attach.go), MAC, address, allowed addresses, groups and bandwidth.
//
// A pod takes the same path. pod.go says which interfaces it has, and pod_response.go what its CNI plugin is told.
package vmport
