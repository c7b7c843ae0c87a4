package team

import "kvnet/model"

// MayStayIn reports whether the VMs of a namespace, or else its other objects, may go on using a ProviderNetwork.
func (t Translator) MayStayIn(network, namespace string, withVMs bool) bool {
	provider, _ := RefOf(Key{model.KindNetwork, network})
	if withVMs {
		return t.access(provider, namespace, forVMs, true) == nil
	}
	return t.access(provider, namespace, forRouters, true) == nil
}

// NotGranted is the problem of an object that keeps an address which it cannot use.
func NotGranted(address Claim) *model.Problem {
	return problem(model.CodeAddressUnavailable,
		"address %s is no longer in the floatingPool or cidr that ProviderNetwork %s grants this namespace, and works again when it is; for another one, request it or create the object again",
		address.Address, nameOf(address.Network))
}
