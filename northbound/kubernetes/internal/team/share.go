package team

import (
	"net/netip"

	"kvnet/handlers"
	"kvnet/model"
)

// Services with equal values of shareAnnotation behind one router have one external address.

// shareWithRouter is the value that stands for the router's own address.
const shareWithRouter = "router"

// sharedAddress returns the address that a floating IP gets by its key. It is invalid if the key has none yet, or if
// that is the floating IP's own.
func (t Translator) sharedAddress(old, next *model.FloatingIP) netip.Addr {
	if next.ShareKey == "" || next.RouterName == "" {
		return netip.Addr{}
	}
	if next.ShareKey == shareWithRouter {
		return t.DB.Router(next.RouterName).SNATIP()
	}
	// All follow the oldest, so two that were given addresses at the same time agree later.
	oldest := &model.FloatingIP{}
	for f := range t.DB.FloatingIPsByRouter(next.RouterName) {
		if f.ShareKey == next.ShareKey && f.NetworkName == next.NetworkName && t.hasUsableAddress(f) &&
			(oldest.ID == "" || f.Before(oldest)) {
			oldest = f
		}
	}
	if oldest.ID == old.ID {
		return netip.Addr{}
	}
	return oldest.FloatingIP
}

// leavesAddress reports whether a floating IP must leave its address to those that it has shared it with, because it has
// another key or router now.
func (t Translator) leavesAddress(old, next *model.FloatingIP) bool {
	if !old.ShareAddress {
		return false
	}
	rekeyed, moved := old.ShareKey != next.ShareKey, next.RouterName != "" && next.RouterName != old.RouterName
	for h := range t.DB.AddressHolders(old.NetworkName, old.FloatingIP) {
		switch o := t.DB.HolderObject(h).(type) {
		case *model.Router:
			if o.SNATIP() == old.FloatingIP && (rekeyed || moved && o.Name != next.RouterName) {
				return true
			}
		case *model.FloatingIP:
			// One that no longer stands for anything may be about to move too.
			if o.ID != old.ID && (rekeyed || moved && o.RouterName != next.RouterName && handlers.FloatingIPStands(t.DB, o)) {
				return true
			}
		}
	}
	return false
}

// stillSharing returns what a floating IP is while it gets no address in place of a shared one. It must not keep its
// former target, whose address a VM may get.
func (t Translator) stillSharing(old, next *model.FloatingIP) *model.FloatingIP {
	out := *next
	out.FloatingIP = old.FloatingIP
	out.ShareAddress = true
	out.ShareKey = old.ShareKey
	if t.leavesAddress(old, &out) { // the others are behind another router
		return Detached(old)
	}
	return &out
}

// WithGrant is WithClaim for a value that the object has had. A Service that no longer wants to share its router's
// address does so until it gets another.
func (t Translator) WithGrant(o model.Object, c Claim) model.Object {
	out := WithClaim(o, c)
	if f, ok := out.(*model.FloatingIP); ok && !f.ShareAddress && f.Origin.Kind == KindService.Origin() {
		if r := t.DB.Router(f.RouterName); r != nil && r.SNATIP() == c.Address {
			f.ShareAddress = true
			f.ShareKey = shareWithRouter
		}
	}
	return out
}

// SharesAddress reports whether an object, which may be nil, is a Service with shareAnnotation.
func SharesAddress(o *Object) bool {
	spec := specOf[*ServiceSpec](o)
	return spec != nil && spec.ShareKey != ""
}
