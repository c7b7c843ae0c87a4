package handlers

import (
	"slices"

	"kvnet/model"
	"kvnet/model/state"
)

// AllowedMACs returns those of a port's allowed MACs that it may use.
func AllowedMACs(db state.View, p *model.Port) []model.MAC {
	if len(p.AllowedMACs) == 0 {
		return nil
	}
	return usableMACs.Of(db, p.MAC)
}

// usableMACs keeps a change of the network, of a node or of a router from the rules of ports whose MACs it does not concern.
var usableMACs = state.NewFact(func(db state.View, own model.MAC) []model.MAC {
	p := db.Port(own)
	if p == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(p.AllowedMACs), func(mac model.MAC) bool {
		if isQuarantined(db, p) && isShared.Of(db, macInNetwork{p.NetworkID, mac}) {
			return true
		}
		return WhyNotAllowed(db, p, mac) != "" || reliesOnUniqueMACs(db, p) && db.PortWithMAC(mac).MAC != p.MAC
	})
})

// isQuarantined reports whether a port is quarantined in each family of its network.
func isQuarantined(db state.View, p *model.Port) bool {
	return db.QuarantinedBy(p) != "" && (!db.Addressing6(p.NetworkID).Prefix.IsValid() || db.In(model.IPv6).QuarantinedBy(p) != "")
}

// reliesOnUniqueMACs reports whether a bridge finds a port by a MAC alone. Of all ports that list one, only the oldest can use it so.
func reliesOnUniqueMACs(db state.View, p *model.Port) bool {
	attachments, _ := Attachments(db, p)
	return slices.ContainsFunc(attachments, func(a Attachment) bool { return a.Interface == "" || a.Learning })
}

// MACsOf returns the own MAC of a port, followed by its AllowedMACs.
func MACsOf(db state.View, p *model.Port) []model.MAC {
	return append([]model.MAC{p.MAC}, AllowedMACs(db, p)...)
}

// LinkAddress returns the MAC that belongs to a port's address. That is an allowed one if the port is WithAddress of a nested machine.
func LinkAddress(db state.View, p *model.Port) model.MAC {
	if len(p.AllowedMACs) == 0 {
		return p.MAC
	}
	if st := db.PortStatus(p); st != nil && slices.Contains(AllowedMACs(db, p), st.MACOf(p.IP)) {
		return st.MACOf(p.IP)
	}
	return p.MAC
}

// WhyNotAllowed says why a port, which need not be stored, may not use a MAC besides its own, or returns "".
// It names no other object, because tenants read it.
func WhyNotAllowed(db state.View, p *model.Port, mac model.MAC) string {
	db = db.In(model.IPv4)
	n := db.Network(p.NetworkID)
	first := db.FirstToAllowMAC(p.NetworkID, mac)
	switch {
	case model.WhyNoAllowedMAC(mac) != "":
		return model.WhyNoAllowedMAC(mac)
	case mac == p.MAC:
		return "is the port's own MAC"
	case n != nil && !n.GrantsMAC(p, mac):
		return "is not within the grantedMacs of network " + model.Shown(n.ID)
	case db.Port(mac) != nil:
		return "is in use by another port"
	case first != nil && first.MAC != p.MAC && (first.NetworkID != p.NetworkID || first.Origin.Namespace != p.Origin.Namespace):
		return "is in use by another port on this wire, in another namespace or network"
	case db.HolderOfMAC(mac) != nil || db.MACHeldDown(mac, ""):
		return "is in use by a router"
	case db.IsNextHopMAC(mac):
		return "is in use by a router's next hop"
	case nodeByMAC.Of(db, mac) != "":
		return "is in use by a node"
	}
	return ""
}
