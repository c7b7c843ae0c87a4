package vmport

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/kubernetes/internal/claim"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
)

// KubeVirt gives an interface without macAddress the MAC of the pod's interface, and kvnet's plugin asks the leader for
// that. So the guest gets the MAC of its port. With any other plugin, the port follows the MAC that KubeVirt reports.

// chooseMAC returns the MAC for an interface for which KubeVirt reports none.
func (r *request) chooseMAC() model.MAC {
	if r.old != nil && r.checkGrantedMAC(r.old.MAC) == nil {
		return r.old.MAC
	}
	if former := (team.Claim{MAC: r.former.MAC}); former.HasValue() && !r.former.MACRequested {
		err := cmp.Or(r.checkGrantedMAC(former.MAC), r.checkFreeMAC(former.MAC))
		if err == nil && !r.restoring && r.claims.IsOutranked(r.vm, former) {
			err = claim.ErrOutranked
		}
		if err == nil {
			return former.MAC
		}
		r.lost = append(r.lost, Lost{r.vm, former, err})
	}
	// No other tenant knows the UID, so none can take the MAC first. It is in use if the guest has migrated to another VM.
	for sum := sha256.Sum256([]byte(string(r.vm.UID) + "/" + r.Name)); ; sum = sha256.Sum256(sum[:]) {
		mac := model.MAC(sum[:])
		mac[0] = mac[0]&^1 | 2 // unicast, locally administered
		if !needsGrant(mac) && r.checkFreeMAC(mac) == nil {
			return mac
		}
	}
}

// checkFreeMAC says why an interface without a port cannot get a MAC.
func (r *request) checkFreeMAC(mac model.MAC) error {
	if r.infrastructureWith(mac) != "" || r.awaitsOtherVM(mac, nil) {
		return errors.New("it is in use")
	}
	return nil
}

// needsGrant reports whether a host of a physical network is likely to have a MAC: it is a vendor's, or one of QEMU's.
func needsGrant(mac model.MAC) bool {
	const locallyAdministered = 2
	return mac[0]&locallyAdministered == 0 || [3]byte(mac[:3]) == [3]byte{0x52, 0x54, 0x00}
}

// checkGrantedMAC refuses a MAC in a ProviderNetwork that may be a host's, such as its router's. The port would get the
// frames that other teams send to that host. An interface keeps the MAC that it has, or has had, in that network.
func (r *request) checkGrantedMAC(mac model.MAC) error {
	if !needsGrant(mac) || !team.IsProvider(r.attachment.network) {
		return nil
	}
	n, holder := r.in.DB.Network(r.attachment.network), r.in.DB.Port(mac)
	switch {
	case n.ExternalIPv4, slices.ContainsFunc(n.GrantedMACs, func(granted model.MACRange) bool { return granted.Contains(mac) }):
	case holder != nil && holder.NetworkID == n.ID: // claimMAC decides whose port that is
	case r.restoring && mac == r.shown.MAC, r.pod.isConfigured(), r.claims.HasReservedPortMAC(r.vm, n.ID, mac):
	default:
		return fmt.Errorf("its MAC %s may be that of a host, and is not within the grantedMacs of ProviderNetwork %s: "+
			"request none or one that begins with 02, or ask the administrator to grant it", mac, r.Network)
	}
	return nil
}

// awaitsOtherVM reports whether a MAC belongs to another VM that has no port now, as while its Network is deleted.
// Within a namespace a running VM goes first. Across namespaces that would let anybody take the MAC of a stopped one.
// allowedIn is the network in which it is to be an allowed MAC, or nil.
func (r *request) awaitsOtherVM(mac model.MAC, allowedIn *model.Network) bool {
	if !r.restoring && r.claims.IsMACReserved(r.vm, mac, allowedIn) {
		return true
	}
	if !r.restoring && !r.vm.IsStarted() && slices.ContainsFunc(r.in.By(source.Instances, source.ByMAC, mac.String()), func(o *source.Object) bool {
		return o.Namespace == r.vm.Namespace && o.VM.Phase == source.PhaseRunning && o.Name != r.vm.Name
	}) {
		return true
	}
	return slices.ContainsFunc(r.claims.OtherHolders(r.vm, team.Claim{MAC: mac}), func(o *source.Object) bool {
		yields := o.Namespace == r.vm.Namespace && (r.vm.IsStarted() || o.Name == r.vm.Name)
		return !yields
	})
}

// claimMAC reports whether the interface may have a port with its MAC now. inherited is the port with that MAC if
// its guest has migrated into this VM.
func (r *request) claimMAC() (ok bool, inherited *model.Port, err error) {
	if err := r.checkGrantedMAC(r.MAC); err != nil {
		return false, nil, err
	}
	if r.old != nil && r.old.MAC == r.MAC {
		return true, nil, nil
	}
	p := r.in.DB.Port(r.MAC)
	switch {
	case p == nil:
		if holder := r.infrastructureWith(r.MAC); holder != "" {
			return false, nil, fmt.Errorf("its MAC %s is in use by %s", r.MAC, holder)
		}
		if r.awaitsOtherVM(r.MAC, nil) {
			return false, nil, fmt.Errorf("its MAC %s is in use by another VM", r.MAC)
		}
		return true, nil, nil
	case p.Origin == model.Origin{}:
		return false, nil, fmt.Errorf("port %s: %w", p.MAC, source.ErrByREST)
	}
	holder := r.in.VMOf(p)
	switch {
	case r.hasMigrated(holder):
		return true, p, nil
	case sharesMAC(r.in, r.vm, holder):
		return false, nil, nil
	case p.Origin.Namespace != r.vm.Namespace && !r.sharesNames(p):
		return false, nil, fmt.Errorf("its MAC %s is in use by a %s in another namespace", p.MAC, p.WorkloadKind())
	}
	return false, nil, fmt.Errorf("its MAC %s is in use by %s", p.MAC, nameFor(r.vm, p))
}

// sharesNames reports whether a VM may learn the name of another namespace's VM that has a port. As under ONOS, it
// may in the legacy namespaces, unless either is in a network of kvnet.io.
func (r *request) sharesNames(p *model.Port) bool {
	n := r.in.DB.Network(p.NetworkID)
	return r.in.Legacy.Has(r.vm.Namespace) && r.attachment.legacy && n != nil && !source.IsTeams(n)
}

// nameFor returns the kind and name of a port's VM or pod, with its namespace if that is not the reader's.
func nameFor(reader *source.Object, p *model.Port) string {
	name, _ := model.CutPodPrefix(p.QualifiedVMName())
	return fmt.Sprintf("%s %q", p.WorkloadKind(), strings.TrimPrefix(name, reader.Namespace+"/"))
}

// infrastructureWith names the router, nested machine, next hop or gateway that has a MAC, or returns "". In
// the legacy namespaces a VM may be the next hop.
func (r *request) infrastructureWith(mac model.MAC) string {
	if r.in.DB.HolderOfMAC(mac) != nil {
		return "a router"
	}
	for p := range r.in.DB.PortsAllowingMACAnywhere(mac) {
		if p != r.old {
			return "a machine inside a VM"
		}
	}
	if r.attachment.legacy && r.in.Legacy.Has(r.vm.Namespace) {
		return ""
	}
	return learnedMACs.Of(r.in.DB.View, struct{}{})[mac]
}

// learnedMACs describes those of gateways and next hops. It is a fact, so that a failover queues no VM that waits for a port.
var learnedMACs = state.NewFact(func(db state.View, _ struct{}) map[model.MAC]string {
	out := map[model.MAC]string{}
	for s := range db.NodeStatuses() {
		out[s.ExternalMAC] = "a gateway"
	}
	for s := range db.RouterStatuses() {
		out[s.PeerMAC] = "a router's next hop"
	}
	return out
})

// MACOf returns the MAC that the port of a pod's interface has or will have, or zero if any will do. id is as in
// model.Interface. known is false while Kubernetes has not said whose the pod is.
func MACOf(in source.Input, claims Claims, namespace, id string) (mac model.MAC, known bool) {
	pod, podInterface, _ := strings.Cut(id, "/")
	for _, instance := range in.By(source.Instances, source.ByPod, pod) {
		vm := in.VM(instance.Path())
		if vm.VM == nil || vm.Namespace != namespace {
			continue
		}
		at := slices.IndexFunc(instance.VM.Interfaces, func(i source.Interface) bool { return slices.Contains(i.IDs, id) })
		if at < 0 {
			// The spec of a hotplugged interface may be on its way. Old pods have ordinal names, and so have other definitions of the pod.
			return mac, !strings.HasPrefix(podInterface, "pod")
		}
		i := instance.VM.Interfaces[at]
		if !i.MAC.IsZero() {
			return i.MAC, true
		}
		_, ports := scope(in, vm.Path())
		r, _ := newRequest(in, claims, vm, i, presentPort(in, ports, vm, i.Name)) // it gets a MAC even without a network
		return r.chooseMAC(), true
	}
	return mac, false
}
