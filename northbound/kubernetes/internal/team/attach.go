package team

import "kvnet/model"

// Resolve returns the stored network that the name of a NetworkAttachmentDefinition stands for, or nil: the
// Network of that namespace, or else the ProviderNetwork.
func (t Translator) Resolve(namespace, name string) (Ref, *model.Network) {
	ref := Ref{KindNetwork, namespace, name}
	if n := stored[*model.Network](t.DB, ref.ID()); n != nil || t.Cluster.Get(ref) != nil {
		return ref, n
	}
	ref = Ref{Kind: KindProviderNetwork, Name: name}
	return ref, stored[*model.Network](t.DB, ref.ID())
}

// Attach returns the security groups for a VM's port in a stored network, or why the VM may not attach.
// current is the port that it has there, or nil.
func (t Translator) Attach(namespace string, vm Labels, network Ref, current *model.Port) (Groups, *model.Problem) {
	if p := t.access(network, namespace, forVMs, current != nil); p != nil {
		return Groups{}, p
	}
	if t.DB.Network(network.ID()).IsPlain() {
		return Groups{}, nil
	}
	var groups []string
	if current != nil {
		groups = current.SecurityGroups
	}
	return t.groupsOf(namespace, vm, network.ID(), groups), nil
}

// Definition returns the network for which a namespace gets a NetworkAttachmentDefinition of that name, or
// nil. exists says that it has one.
func (t Translator) Definition(namespace, name string, exists bool) (Ref, *model.Network) {
	ref, n := t.Resolve(namespace, name)
	if n == nil || t.access(ref, namespace, forVMs, exists) != nil {
		return ref, nil
	}
	return ref, n
}
