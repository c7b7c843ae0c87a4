package effect

import (
	"fmt"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
)

// displaced names the younger objects that lose an address or a MAC to o, as after an edit of o.
func displaced(db state.Snapshot, o model.Object) (out []string) {
	switch o := o.(type) {
	case *model.Router:
		o = withAge(db, o)
		for r := range db.Routers() {
			if o.IsTeams() || r.Name == o.Name || !model.Older(o, r) {
				continue
			}
			if r.MAC == o.MAC && !o.MAC.IsZero() {
				out = append(out, fmt.Sprintf("mac %s is also that of the younger %s, which therefore gets another one", o.MAC, model.NameFor(o, r)))
			}
			if o.SNATIP().IsValid() && r.SNATIP() == o.SNATIP() && r.External.NetworkID == o.External.NetworkID {
				out = append(out, fmt.Sprintf("external.ip %s is also the address of the younger %s, which therefore does no SNAT", o.SNATIP(), model.NameFor(o, r)))
			}
		}
	case *model.FloatingIP:
		o = withAge(db, o)
		external := handlers.SiteOf(db.View, o.RouterName).External
		for f := range db.FloatingIPsByAddress(o.FloatingIP) {
			if f.ID != o.ID && o.Before(f) && !f.SharesWith(o) && external != "" && handlers.SiteOf(db.View, f.RouterName).External == external {
				out = append(out, fmt.Sprintf("floatingIp %s is also the address of the younger %s, which has no effect while this one is in use",
					o.FloatingIP, model.NameFor(o, f)))
			}
		}
	}
	return out
}
