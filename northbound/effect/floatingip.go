package effect

import (
	"cmp"
	"fmt"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
)

// floatingIPWarnings says that a floating IP stands for nothing yet.
func floatingIPWarnings(db state.Snapshot, f *model.FloatingIP) []string {
	if w := cmp.Or(holderWarning(db, f), Unused(db, f)); w != "" {
		return []string{w}
	}
	return nil
}

// Unused says why a floating IP stands for nobody; empty: it does, or it was given nobody yet.
func Unused(db state.Snapshot, f *model.FloatingIP) string {
	if w := holderWarning(db, f); w != "" && handlers.LacksAddress(db.View, f) != "" {
		return w
	}
	ofVM := f.VMName != nil && *f.VMName != ""
	if !ofVM && !f.FixedIP.IsValid() {
		if f.PodName != nil && *f.PodName != "" {
			return "the floating IP is stored but has no effect: pods have none"
		}
		return "" // it waits for somebody
	}
	for range db.LoadBalancersByVIP(f.FixedIP) {
		return ""
	}
	switch {
	case !ofVM:
		return fmt.Sprintf("the floating IP has no effect before a load balancer has the VIP %s, or vmName names the VM with that address", f.FixedIP)
	case !f.FixedIP.IsValid():
		return "the floating IP has no effect without fixedIp, the address of the VM"
	case db.PortOfFloatingIP(f) == nil:
		return fmt.Sprintf("the floating IP has no effect before VM %s has a port with address %s behind router %s, as ipAddress or in allowedAddresses", model.Shown(*f.VMName), f.FixedIP, model.Shown(f.RouterName))
	}
	return ""
}

// holderWarning says who else has the address of a floating IP in its external network; empty:
// nobody.
func holderWarning(db state.Snapshot, f *model.FloatingIP) string {
	own := db.Router(f.RouterName)
	if own == nil || own.External == nil || !f.FloatingIP.IsValid() {
		return ""
	}
	for r := range db.RoutersByExternal(own.External.NetworkID) {
		switch {
		case r.SNATIP() == f.FloatingIP && handlers.SNATConflict(db.View, r) == "":
			return fmt.Sprintf("the floating IP has no effect: %s is the address of router %s", f.FloatingIP, model.Shown(r.Name))
		case r.Peer != nil && r.Peer.IP == f.FloatingIP:
			return fmt.Sprintf("the floating IP has no effect: %s is the address of the peer router of router %s", f.FloatingIP, model.Shown(r.Name))
		}
	}
	for o := range db.FloatingIPsByAddress(f.FloatingIP) {
		if o.ID != f.ID && o.Before(f) && handlers.SiteOf(db.View, o.RouterName).External == own.External.NetworkID {
			return fmt.Sprintf("floatingIp %s is that of the older floating IP %s: this one has no effect while that one is in use", f.FloatingIP, model.Shown(o.ID))
		}
	}
	return ""
}
