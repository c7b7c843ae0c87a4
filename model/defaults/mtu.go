package defaults

import (
	"kvnet/model"
	"kvnet/model/state"
)

// Tunnels are the settings on which the MTU of a tunnel network depends.
type Tunnels struct {
	Family    model.Family
	Encrypted bool
}

// WithStored returns the longer headers of a server's flags and of what the cluster uses now. The cluster follows the
// flags only later, and a network that is created meanwhile keeps its MTU.
func (t Tunnels) WithStored(db state.View) Tunnels {
	return Tunnels{Family: max(t.Family, db.TunnelFamily()), Encrypted: t.Encrypted || db.Policy().TunnelEncryption().Enabled}
}

// MTU returns the largest MTU that fits if the nodes have PhysicalMTU.
func (t Tunnels) MTU() int32 { return t.fitting(PhysicalMTU) }

// fitting returns the largest MTU that fits into that between the nodes.
func (t Tunnels) fitting(underlay int32) int32 {
	plaintext := underlay - model.NetworkVXLAN.TunnelOverhead(t.Family)
	if t.Encrypted {
		return encryptedMTU(plaintext, t.Family)
	}
	return plaintext
}

// FittingTunnelMTU returns the MTU of a new tunnel network: what fits between the nodes. It is never more than fits into
// PhysicalMTU in plaintext, because a node that joins later may not have jumbo frames.
func FittingTunnelMTU(db state.View, flags Tunnels) int32 {
	return min(largestFittingMTU(db, flags), Tunnels{Family: flags.WithStored(db).Family}.MTU())
}

// FittingPlainMTU is FittingTunnelMTU for a plain network, which needs room for a VLAN tag. It is PhysicalMTU where
// that fits, because no DHCP tells the guests of another.
func FittingPlainMTU(db state.View, flags Tunnels) int32 {
	if largestFittingMTU(db, flags)-model.VLANTagLength >= PhysicalMTU {
		return PhysicalMTU
	}
	return FittingTunnelMTU(db, flags) - model.VLANTagLength
}

func largestFittingMTU(db state.View, flags Tunnels) int32 {
	underlay, known := underlayMTU(db)
	if !known {
		underlay = PhysicalMTU
	}
	return flags.WithStored(db).fitting(underlay)
}

// MaxTunnelMTU returns the largest MTU that fits in plaintext between all nodes whose agent reports theirs.
func MaxTunnelMTU(db state.View) (limit int32, known bool) {
	underlay, known := underlayMTU(db)
	if !known {
		return 0, false
	}
	return Tunnels{Family: db.TunnelFamily()}.fitting(underlay), true
}

// underlayMTU returns the smallest MTU that an agent reports for its tunnels' interface.
func underlayMTU(db state.View) (smallest int32, known bool) {
	for n := range db.Nodes() {
		h := db.Host(n.Hostname)
		if h == nil {
			continue
		}
		if mtu := int32(h.Agent.MTU(h.Agent.DataInterface)); mtu > 0 && (!known || mtu < smallest) {
			smallest, known = mtu, true
		}
	}
	return smallest, known
}
