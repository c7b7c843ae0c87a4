package openflow

import (
	"errors"
	"fmt"

	ofp "github.com/contiv/libOpenflow/openflow13"

	"kvnet/southbound/flow"
	"kvnet/southbound/openflow/wire"
)

// bundleAddLen is what a bundle adds to the length of a message in it, and
// maxMessage the length of the largest message that fits into a bundle.
const (
	bundleAddLen = 24
	maxMessage   = wire.MaxLen - bundleAddLen
)

// AddGroup adds a group.
func AddGroup(g flow.Group) (Message, error) { return groupMod(ofp.OFPGC_ADD, g) }

// ModifyGroup gives an existing group other buckets.
func ModifyGroup(g flow.Group) (Message, error) { return groupMod(ofp.OFPGC_MODIFY, g) }

// DeleteGroup deletes a group, and with it the rules that use it.
func DeleteGroup(id uint32) Message {
	return must(groupMod(ofp.OFPGC_DELETE, flow.Group{ID: id}))
}

// Lengths of a GROUP_MOD and of a bucket without what follows.
const (
	groupModFixedLen = 16
	bucketFixedLen   = 16
)

func groupMod(command uint16, g flow.Group) (Message, error) {
	if err := g.Validate(); err != nil {
		return Message{}, err
	}
	m := ofp.NewGroupMod()
	m.Command, m.Type, m.GroupId, m.Xid = command, uint8(g.Type), g.ID, 0
	size := groupModFixedLen
	for i, b := range g.Buckets {
		bucket := ofp.NewBucket()
		bucket.Weight = b.Weight
		actions, err := flow.AppendActions(nil, b.Actions)
		if err != nil {
			return Message{}, fmt.Errorf("group 0x%08x, bucket %d: %w", g.ID, i, err)
		}
		if size += bucketFixedLen + len(actions); size > maxMessage {
			return Message{}, fmt.Errorf("group 0x%08x with %d buckets: %w", g.ID, len(g.Buckets), ErrTooLarge)
		}
		bucket.Actions = []ofp.Action{encoded{actions}}
		m.AddBucket(*bucket)
	}
	b, err := marshal("group-mod", m)
	if err != nil {
		return Message{}, fmt.Errorf("group 0x%08x: %w", g.ID, err)
	}
	return finish("group-mod", b)
}

// FlushZone forgets all connections of a conntrack zone. It can't be part of a bundle.
func FlushZone(zone uint16) Message {
	b := be.AppendUint32(be.AppendUint32(nil, wire.ExperimenterNicira), wire.NiciraFlushZone)
	return Message{newMessage(wire.TypeExperimenter, 0, be.AppendUint16(append(b, 0, 0, 0, 0, 0, 0), zone))}
}

// PacketOut sends a frame out of a port.
func PacketOut(port flow.Port, frame []byte) (Message, error) {
	if port.IsZero() {
		return Message{}, errors.New("packet-out: the port is missing")
	}
	return PacketThrough([]flow.Action{flow.Output{Port: port}}, frame)
}

// PacketThrough does actions with a frame, as if the controller were a port that it came in by.
func PacketThrough(actions []flow.Action, frame []byte) (Message, error) {
	return PacketFrom(flow.Controller.Number, actions, frame)
}

// PacketFrom does actions with a frame, as if it had come in by a port.
func PacketFrom(inPort uint32, actions []flow.Action, frame []byte) (Message, error) {
	encoded, err := flow.AppendActions(nil, actions)
	if err != nil {
		return Message{}, fmt.Errorf("packet-out: %w", err)
	}
	return packetOut(inPort, encoded, frame)
}

func packetOut(inPort uint32, actions, frame []byte) (Message, error) {
	b := be.AppendUint32(be.AppendUint32(nil, noBuffer), inPort)
	b = append(b, make([]byte, 8)...) // the length of the actions follows
	b = append(b, actions...)
	if n := wire.HeaderLen + len(b) + len(frame); n > maxMessage {
		return Message{}, fmt.Errorf("packet-out of %d bytes: %w", n, ErrTooLarge)
	}
	be.PutUint16(b[8:], uint16(len(actions)))
	return Message{newMessage(wire.TypePacketOut, 0, append(b, frame...))}, nil
}

const bundleFlags = wire.BundleAtomic | wire.BundleOrdered

// bundleControl opens, closes, commits or discards a bundle.
func bundleControl(xid, id uint32, typ uint16) ([]byte, error) {
	m := ofp.NewBundleControl(&ofp.BundleControl{BundleID: id, Type: typ, Flags: bundleFlags})
	m.Header.Xid = xid
	return marshal("bundle control message", m)
}
