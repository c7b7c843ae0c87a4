package legacy

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
)

// keepForVMs says why a node stays although it is now reserved for the control plane: a taint evicts
// nothing that is there, and can be tolerated.
func keepForVMs(in source.Input, hostname string) error {
	return refuseWhileVMsRun(in, hostname, "the node is reserved for the control plane, but kvnet keeps its bridges while VMs run on it")
}

// checkRunVMs says why a node stays as it is although runVMs has changed. old is nil for a new node.
func checkRunVMs(in source.Input, old, next *model.Node) error {
	if old != nil && old.IsCombined() && next.IsDedicatedGateway() {
		return refuseWhileVMsRun(in, next.Hostname, "runVMs is no longer set, but kvnet keeps the node unchanged while VMs run on it: move them, or set runVMs again")
	}
	return nil
}

// checkMoveToIPv6 says why a node keeps its IPv4 dataIp: the tunnels could not follow it yet. old is nil for a new node.
func checkMoveToIPv6(in source.Input, o *source.Object, old, next *model.Node) error {
	if old == nil || !old.DataIP.Is4() || !next.DataIP.Is6() || in.ServersBefore == nil {
		return nil
	}
	err := model.CheckNewFields(nil, &model.Policy{TunnelFamily: model.IPv6}, in.ServersBefore)
	if older, ok := errors.AsType[*model.UpgradeError](err); ok {
		return o.Finding(fmt.Errorf("the node moves to IPv6 when these servers are upgraded: %s", strings.Join(older.Servers, ", ")))
	}
	return nil
}

// refuseWhileVMsRun returns a refusal for a Node if a VM or pod with a port runs on it.
func refuseWhileVMsRun(in source.Input, hostname, reason string) error {
	o := in.At(source.Nodes, hostname)
	if o == nil {
		return nil
	}
	if !in.Known(source.Instances, source.Pods) {
		return source.ErrUnsynced
	}
	for _, i := range slices.Concat(in.By(source.Instances, source.ByNode, hostname), in.By(source.Pods, source.ByNode, hostname)) {
		for p := range in.DB.PortsByVM(i.VMName()) {
			if p.Origin.Namespace == i.Namespace || p.Origin.Namespace == "" {
				return &source.Finding{Object: o, Err: errors.New(reason)}
			}
		}
	}
	return nil
}
