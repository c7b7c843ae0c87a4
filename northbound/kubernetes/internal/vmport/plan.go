package vmport

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"kvnet/cluster/store"
	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/firewall"
	"kvnet/northbound/kubernetes/internal/source"
	"kvnet/northbound/kubernetes/internal/team"
	"kvnet/northbound/kubernetes/internal/warning"
)

// Task says which ports to decide about.
type Task struct {
	// Key is namespace/name of the VM, or only the name for ports that record no namespace.
	Key string
	// Restore writes only the ports that a Port shows and the store lacks, with the values that it shows.
	Restore bool
	// Failed has the errors of the writes that earlier plans for this task had. They are not planned again.
	Failed map[WriteID]error
}

// Claims knows who has had the values that are free now. claim.View implements it.
type Claims interface {
	IsOutranked(*source.Object, team.Claim) bool
	CheckRequest(*source.Object, team.Claim) error
	HasReserved(*source.Object, team.Claim) bool
	HasReservedMAC(*source.Object, model.MAC) bool
	HasReservedPortMAC(vm *source.Object, network string, mac model.MAC) bool
	ReservedAddress(vm *source.Object, iface string) (address team.Claim, isGranted bool)
	IsMACReserved(*source.Object, model.MAC, *model.Network) bool
	IsPrefixReserved(*source.Object, netip.Prefix, *model.Network) bool
	OtherHolders(*source.Object, team.Claim) []*source.Object
}

// Plan is what must happen to the ports of a VM.
//
// Only the store knows which address a port gets. So a plan ends where the next decision needs the result of a write,
// and the caller decides again until a plan has no writes. That one has all findings.
type Plan struct {
	Writes []Write
	// Findings are *source.Finding, and the errors of failed writes that concern no interface.
	Findings []error
	// Lost is what a restore cannot give back.
	Lost []Lost
	// Responses are for the plugins that wait for the addresses of a pod.
	Responses []Response
	// Waiting are the stored ports whose interfaces ask for values that other objects have.
	Waiting []model.Object
	// Exists says that there is a VM or a port.
	Exists bool
}

// Write replaces a port in one transaction. Either may be nil, and their MACs may differ.
type Write struct {
	ID       WriteID
	Old, New *model.Port
	// Orphaned is the kind of the port's VM if that is gone. The port must stay if the VM went with its CRD.
	Orphaned *source.Kind
	// Lost is to be reported when the write has succeeded.
	Lost []Lost
}

// WriteID is equal for the same write in successive plans.
type WriteID struct {
	purpose purpose
	part    string
	mac     model.MAC
	deletes bool
}

type purpose int

const (
	toRevoke purpose = iota
	toUnplug
	toUpdate
	toFallBack
	toSelect
	toFollowPolicies
)

// Lost is a former value that a VM does not get back.
type Lost struct {
	VM    *source.Object
	Value team.Claim
	Why   error
}

// Decide returns the plan for a task.
func Decide(in source.Input, claims Claims, task Task) Plan {
	vms, ports := scope(in, task.Key)
	p := planner{in: in, claims: claims, task: task, Exists: len(vms)+len(ports) > 0}
	// A write of its own, which no request of the VM can make fail.
	p.revise(toFollowPolicies, ports, firewall.Revised)
	if len(p.Writes) > 0 || !isListed(in, task.Key) {
		return p.Plan
	}
	p.revise(toRevoke, ports, withoutRevoked)
	if len(p.Writes) > 0 {
		return p.Plan
	}
	requests, unplugged := p.match(vms, ports)
	p.unplug(unplugged) // first, because another interface may have the MAC now
	for _, r := range requests {
		if slices.ContainsFunc(p.Writes, Write.movesValues) {
			break
		}
		if !task.Restore || r.restoreShown() {
			p.update(r)
		}
	}
	if len(p.Writes) == 0 && len(p.Findings) > 0 && !task.Restore {
		p.revise(toSelect, ports, withSelectors)
	}
	return p.Plan
}

// isListed reports whether the VM or pod with a key would be known.
func isListed(in source.Input, key string) bool {
	if _, isPod := model.CutPodPrefix(key); isPod {
		return in.Listed(source.Pods, source.NetworkDefinitions)
	}
	return in.Listed(source.Machines, source.Instances, source.NetworkDefinitions)
}

// movesValues reports whether the write takes or frees a MAC or an address.
func (w Write) movesValues() bool {
	return w.Old == nil || w.New == nil || w.New.AwaitsIP() || w.Old.MAC != w.New.MAC || w.Old.NetworkID != w.New.NetworkID || w.Old.IP != w.New.IP ||
		!slices.Equal(w.Old.AllowedAddresses, w.New.AllowedAddresses) || !slices.Equal(w.Old.AllowedMACs, w.New.AllowedMACs)
}

type planner struct {
	Plan
	in     source.Input
	claims Claims
	task   Task
}

// add plans a write unless it changes nothing. If it has failed before, add returns that error instead.
func (p *planner) add(why purpose, w Write) error {
	if w.Old == w.New || w.Old != nil && w.New != nil && source.Same(w.Old, w.New) {
		return nil
	}
	port := cmp.Or(w.New, w.Old)
	w.ID = WriteID{purpose: why, part: port.Origin.Part, mac: port.MAC, deletes: w.New == nil}
	err := p.task.Failed[w.ID]
	if err == nil {
		p.Writes = append(p.Writes, w)
	}
	return err
}

// report adds the findings about an interface. Some of them may be nil.
func (p *planner) report(r *request, findings ...error) {
	for _, err := range findings {
		if err != nil && !errors.Is(err, errForeign) && !r.vm.Ignores(warning.CheckOf(err)) {
			p.Findings = append(p.Findings, r.vm.Finding(fmt.Errorf("interface %q: %w", r.Name, err)))
		}
	}
}

// revise changes stored ports whatever their VMs request.
func (p *planner) revise(why purpose, ports []*model.Port, revised func(source.Input, *model.Port) *model.Port) {
	for _, port := range ports {
		if err := p.add(why, Write{Old: port, New: revised(p.in, port)}); err != nil {
			p.Findings = append(p.Findings, err)
		}
	}
}

// match returns the interfaces that have a network, each with its stored port, and the ports that are left over.
func (p *planner) match(vms []*source.Object, ports []*model.Port) (requests []*request, left []*model.Port) {
	left = slices.Clone(ports)
	for _, o := range vms {
		if o.Err != nil { // what was there stays
			left = slices.DeleteFunc(left, func(port *model.Port) bool { return port.Origin.UID == string(o.UID) && !denied(p.in, o, port) })
			continue
		}
		if o.IsPod() {
			own, kept := p.matchPod(o)
			requests = append(requests, own...)
			left = slices.DeleteFunc(left, func(port *model.Port) bool { return slices.Contains(kept, port) })
			continue
		}
		entryOf := o.VM.Entries()
		for _, i := range o.VM.Interfaces {
			r, err := newRequest(p.in, p.claims, o, i, presentPort(p.in, left, o, i.Name))
			if err == nil || r.keepsPort(err) {
				left = slices.DeleteFunc(left, func(port *model.Port) bool { return port == r.old })
			}
			if err != nil {
				p.report(r, err)
				continue
			}
			r.entry = entryOf(r.Interface)
			requests = append(requests, r)
		}
	}
	return requests, left
}

// unplug deletes the ports whose interfaces are gone, with their VMs or alone.
func (p *planner) unplug(ports []*model.Port) {
	for _, port := range ports {
		w := Write{Old: port}
		switch {
		case port.IsPod(), p.in.HasVM(port.Origin):
		case port.Origin.Kind == source.Instances.Name:
			w.Orphaned = source.Instances
		default:
			w.Orphaned = source.Machines
		}
		if err := p.add(toUnplug, w); err != nil {
			p.Findings = append(p.Findings, err)
		}
	}
}

// update plans the port of an interface.
func (p *planner) update(r *request) {
	next, refusal := r.decide()
	if r.old != nil && !p.task.Restore && len(r.holders(next)) > 0 {
		p.Waiting = append(p.Waiting, r.old)
	}
	r.noteRenumbering(next)
	failure := p.add(toUpdate, Write{Old: r.old, New: next, Lost: r.lost})
	switch {
	case errors.As(failure, new(*store.NoAddressError)):
		failure = errors.Join(failure, p.add(toFallBack, Write{Old: r.old, New: r.withoutAddress(next)}))
	case failure != nil || refusal != nil:
	case next == nil && r.restoring:
		p.Lost = append(p.Lost, r.lost...)
	case next != nil && next != r.old:
		r.noteReportedAddresses(next)
	}
	p.report(r, r.notes...)
	p.conclude(r, errors.Join(refusal, failure))
}
