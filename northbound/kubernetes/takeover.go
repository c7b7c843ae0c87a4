package kubernetes

import (
	"cmp"
	"slices"

	"kvnet/model"
	"kvnet/northbound/kubernetes/internal/source"
)

// openGate queues all subjects of a new leader. Most are unchanged VMs, which must not delay one that starts or migrates.
func (s *session) openGate() {
	s.tracker.Advance() // or the first lists would count as changes later
	in := s.inputs.Latest()
	var unchanged []subject
	for x := range s.gate.open() {
		if (x.kind == model.KindPort || x.kind == portViewKind || x.kind == allocatedKind) && isInPlace(in, cmp.Or(in.VM(x.key), in.PodNamed(x.key))) {
			unchanged = append(unchanged, x)
		} else {
			s.add(x)
		}
	}
	for _, x := range unchanged {
		s.queueOf(x).AddBackground(x)
	}
}

// isInPlace reports whether each interface of a VM, which may be nil, has a port for its pods and its node.
// It decides only the order of reconciliations.
func isInPlace(in source.Input, o *source.Object) bool {
	if o == nil || o.VM == nil {
		return false
	}
	ports := in.PortsOf(o)
	node := in.DB.Node(o.VM.Node)
	for _, i := range o.VM.Interfaces {
		at := slices.IndexFunc(ports, func(p *model.Port) bool { return p.Origin.Part == i.Name })
		if at < 0 || !slices.Equal(ports[at].InterfaceIDs, i.IDs) || node != nil && ports[at].DeviceID != node.IntegrationBridge {
			return false
		}
	}
	return true
}
