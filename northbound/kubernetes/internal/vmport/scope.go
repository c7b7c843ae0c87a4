package vmport

import (
	"iter"
	"path"
	"slices"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
)

// scope returns the VMs that a key covers, the oldest first, and their stored ports.
// A port of an early release records no namespace. While one exists, the key covers all VMs of its name.
func scope(in source.Input, key string) (vms []*source.Object, ports []*model.Port) {
	_, name := path.Split(key)
	if len(fromKubernetes(in.DB.PortsByQualifiedVM(name))) > 0 {
		return in.VMsBy(source.ByName, name), fromKubernetes(in.DB.PortsByVM(name))
	}
	if o := in.VM(key); o != nil {
		vms = append(vms, o)
	}
	return vms, fromKubernetes(in.DB.PortsByQualifiedVM(key))
}

func fromKubernetes(ports iter.Seq[*model.Port]) []*model.Port {
	return slices.DeleteFunc(slices.Collect(ports), func(p *model.Port) bool { return p.Origin == model.Origin{} })
}

// presentPort is the port that a VM's interface has already. A VM that was deleted and created
// again in the same namespace has that of the former one.
func presentPort(in source.Input, present []*model.Port, o *source.Object, name string) (former *model.Port) {
	for _, p := range present {
		switch {
		case p.Origin.Part != name:
		case p.Origin.UID == string(o.UID):
			return p
		case former != nil || in.HasVM(p.Origin):
		case p.Origin.Namespace == o.Namespace, p.Origin.Namespace == "" && in.Legacy.Has(o.Namespace): // earlier releases stored none
			former = p
		}
	}
	return former
}
