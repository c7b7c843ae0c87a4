package wire

import (
	"bytes"
	"fmt"
	"slices"

	"kvnet/model"
	"kvnet/southbound/flow"
	"kvnet/southbound/internal/ofwire"
)

// DecodeHello reports whether the sender of a HELLO speaks OpenFlow 1.3.
func DecodeHello(b []byte) (speaks13 bool, err error) {
	r, h, err := message(b, TypeHello)
	if err != nil {
		return false, fmt.Errorf("decode a hello: %w", err)
	}
	speaks13 = h.Version >= Version
	for r.More() {
		typ, n := r.U16(), int(r.U16())
		if r.Err == nil && n < 4 {
			r.Fail("element of %d bytes: %w", n, ErrLength)
		}
		body := r.Sub(n - 4)
		// The padding of the last element may be missing.
		r.Skip(min(ofwire.Pad8(n), len(r.Data)))
		if r.Err == nil && typ == 1 {
			speaks13 = body.U32()&(1<<Version) != 0
			if body.Err != nil {
				return false, fmt.Errorf("decode a hello: %w", body.Err)
			}
		}
	}
	if r.Err != nil {
		return false, fmt.Errorf("decode a hello: %w", r.Err)
	}
	return speaks13, nil
}

// Features is what is used of a FEATURES_REPLY.
type Features struct {
	DPID model.DPID
	// Auxiliary is the number of an auxiliary connection, 0 for a main one.
	Auxiliary uint8
	Tables    uint8
}

// DecodeFeatures decodes a FEATURES_REPLY.
func DecodeFeatures(b []byte) (Features, error) {
	r, _, err := message(b, TypeFeaturesReply)
	if err != nil {
		return Features{}, fmt.Errorf("decode a features reply: %w", err)
	}
	f := Features{DPID: model.DPID(r.U64())}
	r.Skip(4)
	f.Tables, f.Auxiliary = r.U8(), r.U8()
	r.Skip(2 + 4 + 4)
	if r.Err != nil {
		return Features{}, fmt.Errorf("decode a features reply: %w", r.Err)
	}
	return f, nil
}

// DecodePacketIn decodes a PACKET_IN.
func DecodePacketIn(b []byte) (PacketIn, error) {
	r, _, err := message(b, TypePacketIn)
	if err != nil {
		return PacketIn{}, fmt.Errorf("decode a packet-in: %w", err)
	}
	r.Skip(4)
	p := PacketIn{TotalLen: r.U16(), Reason: r.U8(), Table: r.U8(), Cookie: r.U64()}
	p.readMetadata(r)
	r.Skip(2)
	p.Data = slices.Clone(r.Rest())
	if r.Err != nil {
		return PacketIn{}, fmt.Errorf("decode a packet-in: %w", r.Err)
	}
	return p, nil
}

// readMetadata reads the port, the registers and the conntrack state in a match. The match of a packet-in
// holds the packet's metadata, of which a switch may send more than flow can say.
func (p *PacketIn) readMetadata(r *reader) {
	typ, n := r.U16(), int(r.U16())
	if r.Err == nil && (typ != 1 || n < 4) {
		r.Fail("match of type %d with %d bytes: %w", typ, n, ErrLength)
	}
	fields := r.Sub(n - 4)
	r.Skip(ofwire.Pad8(n))
	if p.readFields(fields); fields.Err != nil {
		r.Fail("match: %w", fields.Err)
	}
}

func (p *PacketIn) readFields(fields *reader) {
	first := flow.FieldReg8.OXM()
	reg0 := flow.FieldReg0.OXM()
	metadata := flow.FieldMetadata.OXM()
	state := flow.FieldCTState.OXM()
	for fields.More() {
		class, num, n := fields.U16(), fields.U8(), fields.U8()
		v := fields.Take(int(n))
		if class == ofwire.ClassBasic && num == flow.FieldInPort.OXM().Number<<1 && n == flow.FieldInPort.OXM().Len && v != nil {
			p.InPort = uint32(ofwire.Uint(v))
		}
		if part := num>>1 - first.Number; class == first.Class && part < 4 && n == first.Len {
			copy(p.Address[4*part:], v)
		}
		switch register := int(num>>1 - reg0.Number); {
		case class == reg0.Class && register < len(p.Registers) && n == reg0.Len:
			p.Registers[register] = uint32(ofwire.Uint(v))
		case class == metadata.Class && num == metadata.Number<<1 && n == metadata.Len:
			p.Metadata = ofwire.Uint(v)
		case class == state.Class && num>>1 == state.Number && len(v) >= int(state.Len): // a mask may follow
			p.CTState = uint32(ofwire.Uint(v[:state.Len]))
		}
	}
}

// DecodeFlowRemoved decodes a FLOW_REMOVED.
func DecodeFlowRemoved(b []byte) (FlowRemoved, error) {
	r, _, err := message(b, TypeFlowRemoved)
	if err != nil {
		return FlowRemoved{}, fmt.Errorf("decode a flow-removed: %w", err)
	}
	f := FlowRemoved{Cookie: r.U64(), Priority: r.U16(), Reason: r.U8(), Table: r.U8()}
	r.Skip(4 + 4 + 2 + 2 + 8 + 8)
	f.Rule = flow.Rule{Table: f.Table, Priority: f.Priority}
	f.Rule.Match, f.DecodeErr = readMatch(r)
	if r.Err == nil && len(r.Data) > 0 {
		r.Fail("%d bytes after the match: %w", len(r.Data), ErrLength)
	}
	if r.Err != nil {
		return FlowRemoved{}, fmt.Errorf("decode a flow-removed: %w", r.Err)
	}
	return f, nil
}

// Reasons of a PORT_STATUS.
const (
	PortAdded    uint8 = 0
	PortDeleted  uint8 = 1
	PortModified uint8 = 2
)

// PortStatus says what became of a port.
type PortStatus struct {
	Reason uint8
	Port   model.SwitchPort // its switch is not set
}

// DecodePortStatus decodes a PORT_STATUS.
func DecodePortStatus(b []byte) (PortStatus, error) {
	r, _, err := message(b, TypePortStatus)
	if err != nil {
		return PortStatus{}, fmt.Errorf("decode a port-status: %w", err)
	}
	p := PortStatus{Reason: r.U8()}
	r.Skip(7)
	p.Port = readPort(r)
	if r.Err == nil && p.Reason > PortModified {
		r.Fail("unknown reason %d", p.Reason)
	}
	if r.Err != nil {
		return PortStatus{}, fmt.Errorf("decode a port-status: %w", r.Err)
	}
	return p, nil
}

// Bits of a port's configuration and state.
const (
	portDown = 1 << 0 // OFPPC_PORT_DOWN
	linkDown = 1 << 0 // OFPPS_LINK_DOWN
	live     = 1 << 2 // OFPPS_LIVE
)

// readPort reads a description of a port.
func readPort(r *reader) model.SwitchPort {
	p := model.SwitchPort{Number: r.U32()}
	r.Skip(4)
	copy(p.MAC[:], r.Take(6))
	r.Skip(2)
	name, _, _ := bytes.Cut(r.Take(16), []byte{0})
	p.Name = string(name)
	config, state := r.U32(), r.U32()
	p.Enabled = config&portDown == 0 && state&linkDown == 0
	p.Live = state&live != 0
	r.Skip(6 * 4)
	return p
}

// Roles in messages (OpenFlow 1.3.5, section 7.3.9).
const (
	RoleNoChange uint32 = 0
	RoleEqual    uint32 = 1
	RoleMaster   uint32 = 2
	RoleSlave    uint32 = 3
)

// RoleReply is the body of a ROLE_REPLY and of ONF's role-status.
type RoleReply struct {
	Role       uint32
	Generation uint64
}

// ModelRole is the role of r.
func (r RoleReply) ModelRole() model.Role {
	switch r.Role {
	case RoleMaster:
		return model.RoleMaster
	case RoleSlave:
		return model.RoleSlave
	}
	return model.RoleEqual
}

// DecodeRoleReply decodes a ROLE_REPLY.
func DecodeRoleReply(b []byte) (RoleReply, error) {
	r, _, err := message(b, TypeRoleReply)
	if err != nil {
		return RoleReply{}, fmt.Errorf("decode a role reply: %w", err)
	}
	return readRole(r, "role reply", 4)
}

// readRole reads a role, skips pad bytes and reads the generation.
func readRole(r *reader, what string, pad int) (RoleReply, error) {
	out := RoleReply{Role: r.U32()}
	r.Skip(pad)
	out.Generation = r.U64()
	if r.Err == nil && (out.Role < RoleEqual || out.Role > RoleSlave) {
		r.Fail("unknown role %d", out.Role)
	}
	if r.Err != nil {
		return RoleReply{}, fmt.Errorf("decode a %s: %w", what, r.Err)
	}
	return out, nil
}

// BundleControl is ONF's bundle control message.
type BundleControl struct {
	ID          uint32
	Type, Flags uint16
}

// Types and flags of a bundle control message.
const (
	BundleOpenRequest    uint16 = 0
	BundleCloseRequest   uint16 = 2
	BundleCommitRequest  uint16 = 4
	BundleDiscardRequest uint16 = 6

	BundleAtomic  uint16 = 1
	BundleOrdered uint16 = 2
)

// Experimenter is a decoded message of an experimenter. Bundle or RoleStatus is
// set; both are nil for a message that isn't known.
type Experimenter struct {
	Experimenter, Type uint32
	Bundle             *BundleControl
	RoleStatus         *RoleReply
}

// DecodeExperimenter decodes a message of an experimenter.
func DecodeExperimenter(b []byte) (Experimenter, error) {
	r, _, err := message(b, TypeExperimenter)
	if err != nil {
		return Experimenter{}, fmt.Errorf("decode an experimenter's message: %w", err)
	}
	e := Experimenter{Experimenter: r.U32(), Type: r.U32()}
	if r.Err != nil {
		return Experimenter{}, fmt.Errorf("decode an experimenter's message: %w", r.Err)
	}
	if e.Experimenter != ExperimenterONF {
		return e, nil
	}
	switch e.Type {
	case ONFBundleControl:
		e.Bundle = &BundleControl{ID: r.U32(), Type: r.U16(), Flags: r.U16()}
		if r.Err != nil {
			return Experimenter{}, fmt.Errorf("decode a bundle control message: %w", r.Err)
		}
	case ONFRoleStatus:
		st, err := readRole(r, "role status", 4) // a reason and padding
		if err != nil {
			return Experimenter{}, err
		}
		e.RoleStatus = &st
	}
	return e, nil
}
