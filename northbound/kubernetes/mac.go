package kubernetes

import (
	"crypto/sha256"
	"errors"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/team"
)

// KubeVirt gives an interface without macAddress the MAC of the pod's interface, and kvnet's plugin asks the leader for
// that. So the guest gets the MAC of its port. With any other plugin, the port follows the MAC that KubeVirt reports.

// chooseMAC returns the MAC for an interface for which KubeVirt reports none.
func (m *mirror) chooseMAC(r *portRequest) model.MAC {
	if r.old != nil {
		return r.old.MAC
	}
	if former := (team.Claim{MAC: r.former.MAC}); former.HasValue() && !r.former.MACRequested {
		err := m.checkFreeMAC(*r, former.MAC)
		if err == nil && !r.restoring && m.teams.isOutranked(r.vm, former) {
			err = errStrongerClaim
		}
		if err == nil {
			return former.MAC
		}
		r.lost = append(r.lost, lostValue{former, err})
	}
	// No other tenant knows the UID, so none can take the MAC first. It is in use if the guest has migrated to another VM.
	for sum := sha256.Sum256([]byte(string(r.vm.UID) + "/" + r.name)); ; sum = sha256.Sum256(sum[:]) {
		mac := model.MAC(sum[:])
		mac[0] = mac[0]&^1 | 2 // unicast, locally administered
		if m.checkFreeMAC(*r, mac) == nil {
			return mac
		}
	}
}

// checkFreeMAC says why an interface without a port cannot get a MAC.
func (m *mirror) checkFreeMAC(r portRequest, mac model.MAC) error {
	r.mac = mac
	db := m.db.Snapshot()
	if p := db.Port(mac); p != nil && p.Origin.UID == string(r.vm.UID) && p.Origin.Part == r.name {
		return nil // it was stored a moment ago
	}
	if m.infrastructureWith(db, &r) != "" || m.macAwaitsOtherVM(&r) {
		return errors.New("it is in use")
	}
	return nil
}

// macAwaitsOtherVM reports whether a MAC belongs to another VM that has no port now, as while its Network is deleted.
// Within a namespace a running VM goes first. Across namespaces that would let anybody take the MAC of a stopped one.
func (m *mirror) macAwaitsOtherVM(r *portRequest) bool {
	if !r.restoring && m.teams.reservations.BlocksMAC(string(r.vm.UID), r.mac) {
		return true
	}
	if !r.vm.isStarted() && slices.ContainsFunc(m.objects[instances].by(byMAC, r.mac.String()), func(o *object) bool {
		return o.Namespace == r.vm.Namespace && o.vm.phase == phaseRunning && o.Name != r.vm.Name && !r.restoring
	}) {
		return true
	}
	claim := team.Claim{MAC: r.mac}
	return !m.teams.history.hasHeld(r.vm, claim) && slices.ContainsFunc(m.teams.claimants(claim), func(o *object) bool {
		yields := o.Namespace == r.vm.Namespace && (r.vm.isStarted() || o.Name == r.vm.Name)
		return !yields && m.teams.history.hasHeld(o, claim)
	})
}

// MACOf returns the MAC for an interface of a launcher pod, or zero if any will do. id is as in model.Interface.
// known is false while Kubernetes has not said whose the pod is.
func (w *Watcher) MACOf(namespace, id string) (mac model.MAC, known bool) {
	for p := range w.c.DB.Snapshot().PortsByInterface(id) {
		return p.MAC, true
	}
	switch a := w.now.Load(); {
	case a == nil:
		return mac, false
	case a.session == nil:
		return mac, errors.Is(a.problem, errNoServer)
	case !a.session.gate.isOpen():
		return mac, false
	default:
		return a.session.macOf(namespace, id)
	}
}

// macOf is MACOf for an interface that has no port, or none in this pod yet. The guest must get the MAC that the port will have.
func (m *mirror) macOf(namespace, id string) (mac model.MAC, known bool) {
	pod, podInterface, _ := strings.Cut(id, "/")
	for _, instance := range m.objects[instances].by(byPod, pod) {
		vm := m.vmAt(instance.path())
		if vm == nil || vm.vm == nil || vm.Namespace != namespace {
			continue
		}
		at := slices.IndexFunc(instance.vm.interfaces, func(i vmInterface) bool { return slices.Contains(i.ids, id) })
		if at < 0 {
			// The spec of a hotplugged interface may be on its way. Old pods have ordinal names, and so have other definitions of the pod.
			return mac, !strings.HasPrefix(podInterface, "pod")
		}
		i := instance.vm.interfaces[at]
		if !i.mac.IsZero() {
			return i.mac, true
		}
		_, ports := m.portScope(vm.path())
		r, _ := m.request(vm, i, m.presentPort(ports, vm, i.name)) // the MAC does not depend on the network
		return m.chooseMAC(r), true
	}
	return mac, false
}
