package diagnosis

import (
	"slices"
	"strings"

	"kvnet/handlers"
	"kvnet/handlers/loadbalancer"
	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/model/ipam"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
)

// idleFloatingIP says that a floating IP stands for nothing yet.
func idleFloatingIP(db state.Snapshot, f *model.FloatingIP) lint.Findings {
	if n := db.Network(handlers.SiteOf(db.View, f.RouterName).External); n.IsNodeEgress() {
		if f.Origin.Kind == defaults.ServiceOrigin { // which has the warning
			return nil
		}
		result := "only the router's gateway reaches the floating IP"
		if db.PortOfFloatingIP(f) != nil {
			result = "the floating IP of a VM has no effect"
		}
		return lint.Found("%s: nobody outside can reach network %s", result, model.Shown(n.ID))
	}
	if taken := holderWarning(db, f); taken != nil {
		return taken
	}
	return unused(db, f)
}

// unroutedFloatingIP says why the upstream router gets no route to a floating IP that would work otherwise.
func unroutedFloatingIP(db state.Snapshot, f *model.FloatingIP) lint.Findings {
	// Without a floatingPool, the upstream router may have the address on its link, and need no route.
	if db.Network(handlers.SiteOf(db.View, f.RouterName).External).HasFloatingPool() && handlers.FloatingIPStands(db.View, f) {
		if _, why := handlers.FloatingIPRoute(db.View, f); why != "" && idleFloatingIP(db, f) == nil {
			return lint.Found("the floating IP gets no upstream route: %s", why)
		}
	}
	return nil
}

// floatingPoolOverlaps names the other networks that give out addresses of a network's floatingPool. Tenants of
// both could then have one address. It is no fault, because the networks may lead to different sites.
func floatingPoolOverlaps(db state.Snapshot, n *model.Network) (out lint.Findings) {
	if !n.HasFloatingPool() {
		return nil
	}
	for other := range db.Networks() {
		field := ""
		switch {
		case other.ID == n.ID || other.Type.IsTunnel():
			continue
		case n.FloatingPool.Overlaps(other.Prefix()):
			field = "cidr"
		case n.FloatingPool.Intersect(other.FloatingPool) != model.IPPool{}:
			field = "floatingPool"
		case slices.ContainsFunc(other.RoutedPrefixes, n.FloatingPool.Overlaps):
			field = "routedPrefixes"
		default:
			continue
		}
		out.Add("{floatingPool} overlaps the {%s} of %s: an upstream router of both reaches only one holder of an address", field, lint.Name(n, other))
	}
	return out
}

// Unused says why a floating IP stands for nobody; empty: it does, or it was given nobody yet.
func Unused(db state.Snapshot, f *model.FloatingIP) string {
	return strings.Join(unused(db, f).Strings(), "; ")
}

func unused(db state.Snapshot, f *model.FloatingIP) lint.Findings {
	if w := holderWarning(db, f); w != nil && handlers.CheckFloatingAddress(db.View, f) != nil {
		return w
	}
	ofVM := f.VMName != nil && *f.VMName != ""
	if !ofVM && !f.FixedIP.IsValid() {
		if f.PodName != nil && *f.PodName != "" {
			return lint.Found("the floating IP is stored but has no effect: pods cannot have floating IPs")
		}
		return nil // it waits for somebody
	}
	if len(BalancersBehind(db, f)) > 0 {
		return nil
	}
	if db.Router(f.RouterName) == nil && exists(db.LoadBalancersByVIP(f.FixedIP)) {
		return nil // any of them may be meant, and the floating IP waits for its router
	}
	switch {
	case f.ShareAddress:
		return lint.Found("the floating IP has no effect until a load balancer behind its router has the VIP %s: {shareAddress} forwards to load balancers only", f.FixedIP)
	case !ofVM:
		return lint.Found("the floating IP has no effect until a load balancer behind its router has the VIP %s, or {vmName} names the VM with that address", f.FixedIP)
	case !f.FixedIP.IsValid():
		return lint.Found("the floating IP has no effect without {fixedIp}, the address of the VM")
	case db.PortOfFloatingIP(f) == nil:
		return lint.Found("the floating IP has no effect until VM %s has a port with address %s behind router %s, as {ipAddress} or in {allowedAddresses}", model.Shown(*f.VMName), f.FixedIP, model.Shown(f.RouterName))
	}
	return nil
}

// BalancersBehind returns the names of the load balancers behind a floating IP's router whose VIP is its fixed address.
func BalancersBehind(db state.Snapshot, f *model.FloatingIP) []string {
	r := db.Router(f.RouterName)
	return slices.DeleteFunc(slices.Collect(db.LoadBalancersByVIP(f.FixedIP)), func(name string) bool {
		return r == nil || !slices.Contains(r.Internal, db.LoadBalancer(name).NetworkID)
	})
}

// holderWarning says who else has the address of a floating IP in its external network; empty:
// nobody.
func holderWarning(db state.Snapshot, f *model.FloatingIP) lint.Findings {
	own := db.Router(f.RouterName)
	if own == nil || own.External == nil || !f.FloatingIP.IsValid() {
		return nil
	}
	var older lint.Findings
	for h := range db.AddressHolders(own.External.NetworkID, f.FloatingIP) {
		if h.Network != own.External.NetworkID {
			break // addressConflicts warns of those
		}
		switch o := db.HolderObject(h).(type) {
		case *model.Router:
			if h.Role == ipam.NextHop {
				return lint.Found("the floating IP has no effect: %s is the address of the upstream router of %s", h.Addr, lint.Name(f, o))
			}
			if !f.SharesWith(o) && handlers.CheckSNATAddress(db.View, o) == nil {
				return lint.Found("the floating IP has no effect: %s is the address of %s%s", h.Addr, lint.Name(f, o), howToShare(f, o.Name))
			}
		case *model.FloatingIP:
			if older == nil && o.ID != f.ID && o.Before(f) && !f.SharesWith(o) && (!f.ShareAddress || o.Before(oldestSharer(db, f))) {
				older = lint.Found("{floatingIp} %s is in use by the older %s: this one has no effect while that one is in use%s",
					h.Addr, lint.Name(f, o), howToShare(f, o.RouterName))
			}
		}
	}
	if f.SharesWith(own) && handlers.CheckSNATAddress(db.View, own) == nil {
		return nil
	}
	return older
}

// oldestSharer returns the oldest of f and the floating IPs in use that it shares its address with.
func oldestSharer(db state.Snapshot, f *model.FloatingIP) *model.FloatingIP {
	for o := range db.FloatingIPsByAddress(f.FloatingIP) {
		if f.SharesWith(o) && o.Before(f) && handlers.FloatingIPStands(db.View, o) {
			f = o
		}
	}
	return f
}

// howToShare ends the sentence that a floating IP cannot have an address, which is in use on a router.
func howToShare(f *model.FloatingIP, router string) string {
	switch {
	case !f.ShareAddress:
		return ""
	case f.RouterName != router:
		return "; {shareAddress} works only within one router"
	}
	return "; it needs {shareAddress} too"
}

// portConflicts says which ports a floating IP, or a load balancer, does not get of a shared address.
func portConflicts(db state.Snapshot, o model.Object) (out lint.Findings) {
	warn := func(f *model.FloatingIP) {
		for _, p := range loadbalancer.PortConflicts(db.View, f) {
			if o.Kind() == model.KindFloatingIP || p.Cause == model.RefOf(o) {
				out.Add("floating IP %s does not get %s", model.Shown(f.ID), p.Message)
			}
		}
	}
	switch o := o.(type) {
	case *model.FloatingIP:
		warn(o)
	case *model.LoadBalancer:
		for f := range db.FloatingIPsByFixed(o.VIP.String()) {
			warn(f)
		}
		return out.At("rules")
	}
	return out
}
