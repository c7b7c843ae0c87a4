package team

import (
	"cmp"
	"errors"
	"reflect"

	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/northbound/diagnosis"
)

func (s *NetworkSpec) validatePlain() error {
	if !reflect.DeepEqual(s, &NetworkSpec{Plain: true, MTU: s.MTU, Bandwidth: s.Bandwidth}) {
		return errors.New("plain excludes all fields but mtu and bandwidth")
	}
	return s.Bandwidth.validate("bandwidth")
}

// translateTeamNetwork translates a Network, which may be plain.
func (t Translator) translateTeamNetwork(r *Result, o *Object, spec *NetworkSpec) {
	old := stored[*model.Network](t.DB, o.ID())
	changesPlain := old != nil && old.Plain != spec.Plain
	switch {
	case changesPlain && old.Origin.UID == string(o.UID):
		r.Keep = true
		r.fail(model.CodeInvalid, "%v", model.ErrPlainChanged)
	case changesPlain, spec.Plain && old == nil && t.hasGuests(o):
		// The Network was deleted and created again. This empty result deletes the stored one, and so its ports.
		r.fail(model.CodeWaiting, "the former Network of this name to be deleted")
	case !spec.Plain:
		t.translateNetwork(r, o)
	case old == nil && !t.PlainNetworks:
		r.fail(model.CodeNotAllowed, "plain Networks are turned off: ask the administrator to set the chart value plainNetworks, or --plain-networks")
	default:
		t.translatePlain(r, o, spec, old)
	}
}

// hasGuests reports whether a Network has ports of other namespaces. In a plain one, their groups would not protect them.
func (t Translator) hasGuests(network *Object) bool {
	for p := range t.DB.PortsByNetwork(network.ID()) {
		if p.Origin != (model.Origin{}) && p.Origin.Namespace != network.Namespace {
			return true
		}
	}
	return false
}

func (t Translator) translatePlain(r *Result, o *Object, spec *NetworkSpec, old *model.Network) {
	n := model.PlainNetwork(o.ID(), cmp.Or(spec.MTU, t.networkDefaults(o).defaultMTU()))
	n.ExplicitMTU = spec.MTU != 0
	if n.MTU == 0 {
		n.MTU = defaults.FittingPlainMTU(t.DB, t.Tunnels)
	}
	if old != nil {
		n.SegmentID = old.SegmentID
	}
	var err error
	if n.Bandwidth, err = spec.Bandwidth.limits("bandwidth"); err != nil {
		r.Keep = true
		r.fail(model.CodeInvalid, "%v", err)
		return
	}
	r.store(n)
}

// warnOfPlainVMs names a VM that an object selects, and whose interfaces are all in plain Networks.
func (t Translator) warnOfPlainVMs(r *Result, o *Object, vms []VM) {
	for _, vm := range vms {
		onlyPlain := len(vm.Networks) > 0
		for _, id := range vm.Networks {
			onlyPlain = onlyPlain && defaults.Namespace(id) == o.Namespace && t.DB.Network(id).IsPlain()
		}
		if onlyPlain {
			r.Warnings.Add(diagnosis.IdleField, "the %s has no effect on %s, because Network %s is plain", o.Kind, model.Workload(vm.Name), vm.Networks[0])
			return
		}
	}
}

// notInPlain is the problem of an object that needs addresses in a plain Network.
func notInPlain(network string) *model.Problem {
	return problem(model.CodeInvalid, "Network %s is plain, so kvnet knows no address in it: use a second, ordinary interface of the VM", network)
}
