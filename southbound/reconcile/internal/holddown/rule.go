package holddown

import (
	"encoding/binary"
	"iter"
	"net/netip"

	"kvnet/model"
	"kvnet/model/netid"
	"kvnet/southbound/flow"
)

// Identifiers are read from the rules themselves, because those of an earlier leader have no owner.
// These constants repeat the layout of handlers.Segment, which the rules of all releases share.
const (
	segmentRegister = 4
	segmentField    = flow.FieldReg4
	tunnelBit       = 1 << 30
	tunnelIDMask    = 1<<24 - 1
	vlanMask        = 1<<12 - 1
)

type idSet map[netid.ID]bool

// usedBy returns the identifiers in some rules.
func usedBy(rules iter.Seq[flow.Rule]) idSet {
	set := idSet{}
	var ids idList
	for r := range rules {
		for _, id := range ids.read(r) {
			set[id] = true
		}
	}
	return set
}

// idList is a buffer for the identifiers of one rule.
type idList []netid.ID

// read returns the identifiers that a rule matches or sets, some more than once. The next call overwrites them.
func (l *idList) read(r flow.Rule) []netid.ID {
	*l = (*l)[:0]
	l.addMatch(&r.Match)
	for a := range flow.Deep(r.Actions) {
		l.addAction(a)
	}
	return *l
}

func (l *idList) add(id netid.ID) {
	if id != (netid.ID{Kind: id.Kind}) {
		*l = append(*l, id)
	}
}

func (l *idList) addMatch(m *flow.Match) {
	l.add(netid.MAC(m.EthSrc))
	l.add(netid.MAC(m.EthDst))
	l.addMetadata(m.Metadata.Value)
	l.add(netid.Segment(uint32(m.TunID.Value)))
	l.addSegment(m.Registers.All()[segmentRegister].Value)
	if id, ok := m.VLAN.ID(); ok {
		l.add(netid.VLAN(id))
	}
	// A gateway takes an external address from its uplink. Any tenant can have other rules name one.
	if m.InPort != (flow.Port{}) {
		for _, p := range []netip.Prefix{m.IPDst, m.ARPTPA, m.NDTarget} {
			l.add(netid.Prefix(p))
		}
	}
}

func (l *idList) addAction(action flow.Action) {
	switch a := action.(type) {
	case flow.SetMAC:
		l.add(netid.MAC(a.MAC))
	case flow.CT:
		l.add(netid.Zone(a.Zone))
	case flow.Load:
		if a.Field == segmentField {
			l.addSegment(uint32(a.Value))
		}
	case flow.SetUint:
		switch a.Field {
		case flow.FieldTunID:
			l.add(netid.Segment(uint32(a.Value)))
		case flow.FieldVLANVID:
			l.add(netid.VLAN(uint16(a.Value & vlanMask)))
		case flow.FieldMetadata:
			l.addMetadata(a.Value)
		}
	}
}

// addMetadata adds the MAC by which the metadata names a port or a router.
func (l *idList) addMetadata(value uint64) {
	var b [8]byte
	binary.BigEndian.PutUint64(b[:], value)
	l.add(netid.MAC(model.MAC(b[2:])))
}

func (l *idList) addSegment(register uint32) {
	switch {
	case register&tunnelBit != 0:
		l.add(netid.Segment(register & tunnelIDMask))
	case register > vlanMask: // without the bit of an uplink, these are a gateway's flags
		l.add(netid.VLAN(uint16(register & vlanMask)))
	}
}

// heldBy returns the identifiers that a hold-down reserves.
func heldBy(h *model.HoldDown) []netid.ID {
	ids := []netid.ID{netid.Parse(h.Identifier)}
	if h.RouterZone == 0 {
		return ids
	}
	status := model.RouterStatus{Zone: h.RouterZone, CombinedZone: h.CombinedZone}
	for _, snat := range []uint16{h.RouterZone, status.ZoneOn(&model.Node{Type: model.NodeWorker, EnableGateway: true})} {
		for _, zone := range model.RouterZones(snat) {
			ids = append(ids, netid.Zone(zone))
		}
	}
	return ids
}
