package claim

import (
	"iter"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// kvnet writes no annotation on pods. What they have had is in the OVSDB of their nodes.

// podsWith returns the live pods whose interfaces have an address or a MAC, with or without a port.
func (v View) podsWith(c team.Claim) (pods []*source.Object) {
	var interfaces iter.Seq[*model.Interface]
	switch {
	case c.Address.IsValid():
		interfaces = v.in.DB.InterfacesGrantedIP(c.Network, c.Address)
	case !c.MAC.IsZero():
		interfaces = v.in.DB.InterfacesGrantedMAC(c.MAC)
	default:
		return nil
	}
	for i := range interfaces {
		uid, _, _ := strings.Cut(i.ID, "/")
		pod := v.in.ByUID(source.Pods, uid)
		// As for a VM, a mistake in a ProviderNetwork costs no ownership.
		if pod != nil && pod.VM.Node == i.Hostname && (team.IsProvider(c.Network) || v.in.Translator().MayClaim(pod.Namespace, c)) {
			pods = append(pods, pod)
		}
	}
	return pods
}

// IsKeptForPod reports whether only pods of other namespaces have a value.
func (v View) IsKeptForPod(namespace string, c team.Claim) bool {
	pods := v.podsWith(c)
	return len(pods) > 0 && !slices.ContainsFunc(pods, func(pod *source.Object) bool { return pod.Namespace == namespace })
}
