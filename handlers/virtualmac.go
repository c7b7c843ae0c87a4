package handlers

import (
	"slices"

	"kvnet/model"
	"kvnet/model/state"
)

// A virtual MAC is an allowed MAC that several ports of a network list. All may send from it, and only its holder gets
// its frames: a VRRP backup would accept them too.

// VirtualMACs returns those of a port's AllowedMACs that it shares.
func VirtualMACs(db state.View, p *model.Port) (out []model.MAC) {
	for _, mac := range AllowedMACs(db, p) {
		if isShared.Of(db, macInNetwork{p.NetworkID, mac}) {
			out = append(out, mac)
		}
	}
	return out
}

// HeldMACs returns the MACs whose frames go to a port, beginning with its own.
func HeldMACs(db state.View, p *model.Port) []model.MAC {
	return slices.DeleteFunc(MACsOf(db, p), func(mac model.MAC) bool {
		return mac != p.MAC && macHolders.Of(db, macInNetwork{p.NetworkID, mac}) != p.MAC
	})
}

// PortAt returns the port to which a network delivers the frames for a MAC, or nil.
func PortAt(db state.View, network string, mac model.MAC) *model.Port {
	p := db.Port(mac)
	if holder := macHolders.Of(db, macInNetwork{network, mac}); !holder.IsZero() {
		p = db.Port(holder)
	}
	if p == nil || p.NetworkID != network {
		return nil
	}
	return p
}

type macInNetwork struct {
	network string
	mac     model.MAC
}

var isShared = state.NewFact(func(db state.View, key macInNetwork) bool {
	return len(slices.Collect(db.PortsAllowingMAC(key.network, key.mac))) > 1
})

// macHolders has the own MAC of the port that holds an allowed one, or zero. Among equal claims the oldest port wins.
var macHolders = state.NewFact(func(db state.View, key macInNetwork) model.MAC {
	var holder *model.Port
	var best macClaim
	for p := range db.PortsAllowingMAC(key.network, key.mac) {
		if !slices.Contains(AllowedMACs(db, p), key.mac) {
			continue
		}
		if claim := claimTo(db.PortStatus(p), key.mac); holder == nil || claim > best || claim == best && model.Older(p, holder) {
			holder = p
			best = claim
		}
	}
	if holder == nil {
		return model.MAC{}
	}
	return holder.MAC
})

// macClaim ranks the ports that may use a MAC. The leader records a sender only once the MAC is shared.
type macClaim int

const (
	listsMAC macClaim = iota
	isBound
	hasAnnounced
	hasSentLast
)

func claimTo(st *model.PortStatus, mac model.MAC) macClaim {
	switch {
	case st == nil:
	case slices.Contains(st.HeldMACs, mac):
		return hasSentLast
	case slices.ContainsFunc(st.VirtualMACs, func(v model.VirtualMAC) bool { return v.MAC == mac }):
		return hasAnnounced
	case st.Interface != "":
		return isBound
	}
	return listsMAC
}
