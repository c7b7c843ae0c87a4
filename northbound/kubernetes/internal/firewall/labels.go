package firewall

import (
	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
)

// LabelsOf returns the labels that a port must have. What has not been read stays as in old, which may be nil.
func LabelsOf(in source.Input, p, old *model.Port) *model.PortLabels {
	vm := vmOf(in, p)
	var out model.PortLabels
	if old != nil && old.Labels != nil && old.Origin.Namespace == vm.Namespace {
		out = *old.Labels
	} else if !in.Known(source.Namespaces, source.Machines, source.Instances) || p.IsPod() && !in.Known(source.Pods) {
		return nil
	}
	c := candidateOf(in, vm)
	if c.namespace != nil {
		out.Namespace = storable(c.namespace.Labels)
	}
	if c.vm != nil {
		out.VM, out.Instance = storable(c.vm.Labels.Pod), nil
		if own := c.vm.Labels.Instance; own != nil && out.VM != nil {
			out.Instance = own
		}
	}
	return &out
}

// storable returns nil for too many labels, which then count as unknown.
func storable(labels map[string]string) model.Labels {
	switch {
	case len(labels) > model.MaxLabels:
		return nil
	case labels == nil:
		return model.Labels{}
	}
	return labels
}
