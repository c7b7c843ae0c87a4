package switching

import (
	"slices"

	"kvnet/handlers"
	"kvnet/handlers/internal/act"
	"kvnet/handlers/internal/reg"
	"kvnet/model"
	"kvnet/southbound/flow"
)

// providers writes the flood lists and uplinks of the FLAT and VLAN networks on br-int.
func (b bridge) providers() {
	if b.Tenant != 0 {
		return
	}
	sending := b.sendingSegments()
	var tags []uint16
	for _, s := range sending {
		tags = append(tags, s.Tag())
	}
	slices.Sort(tags)
	tags = slices.Compact(tags)
	if b.Learning {
		for _, tag := range tags {
			inVLAN := b.providersWhere(func(s handlers.Segment) bool { return s.Tag() == tag })
			b.flood(0, handlers.InVLAN(tag), inVLAN)
		}
		return
	}
	all := slices.Clone(sending)
	for _, tag := range tags {
		for i := range b.uplinks {
			all = append(all, handlers.UplinkSegment(i, tag))
		}
		if tag != 0 {
			b.on.In(flow.TableUntag, flow.PrioritySpecific).Tagged(tag).Do(flow.PopVLAN{})
		}
	}
	slices.Sort(all)
	for _, s := range slices.Compact(all) {
		b.flood(s, s.Exactly(), b.providersWhere(s.Overlaps))
	}
	for _, s := range sending {
		b.uplink(s)
	}
}

// sendingSegments are the provider segments that frames of local VMs can be in.
func (b bridge) sendingSegments() (segments []handlers.Segment) {
	for _, m := range b.providersWhere(func(handlers.Segment) bool { return true }) {
		segments = append(segments, m.segment)
	}
	if b.open {
		for _, i := range b.unbound {
			segments = append(segments, handlers.InterfaceSegment(b.uplinks, i))
		}
	}
	slices.Sort(segments)
	return slices.Compact(segments)
}

func (b bridge) providersWhere(keep func(handlers.Segment) bool) (out []members) {
	for _, m := range b.networks {
		if !m.segment.IsTunnel() && keep(m.segment) {
			out = append(out, m)
		}
	}
	return out
}

// uplink sends what VMs of a segment send to its physical network. No other rule leads there, so no frame
// passes from one uplink to another.
func (b bridge) uplink(s handlers.Segment) {
	var outputs []flow.Action
	for i, name := range b.uplinks {
		if !s.HasUplink(i) {
			continue
		}
		out := act.Output(flow.NamedPort(model.PatchPort(name)))
		if tagged := handlers.PushTag(s.Tag()); tagged != nil {
			out = flow.Clone{tagged[0], tagged[1], out}
		}
		outputs = append(outputs, out)
	}
	b.on.In(flow.TableUplink, flow.PrioritySpecific).Registers(s.Exactly()).If(reg.FromVM).Do(outputs...)
}
