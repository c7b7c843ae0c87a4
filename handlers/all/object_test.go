package all_test

import (
	"net/netip"
	"strings"
	"testing"

	"kvnet/handlers"
	"kvnet/handlers/all"
	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
	"kvnet/southbound/flow"
)

// Whoever waits is found by the name of the owner, so the names of all handlers have to say it.
func TestOwnersTellTheirObject(t *testing.T) {
	l := handlertest.NewCloud(t, all.Handlers()...)
	vip := netip.MustParseAddr("192.168.10.200")
	l.Put(&model.LoadBalancer{Name: "a/b", NetworkID: "flat1", VIP: vip, Members: []netip.Addr{netip.MustParseAddr("192.168.10.31")}},
		&model.FloatingIP{ID: "f1", RouterName: "r1", FloatingIP: netip.MustParseAddr("172.16.0.9"), FixedIP: vip},
		&model.FloatingIP{ID: "f2", RouterName: "r1", FloatingIP: netip.MustParseAddr("172.16.0.8"), VMName: new("vm")})
	db := l.DB.Snapshot()
	whole := map[string]bool{}
	handlers.Compute(db.View, func(o flow.Owner, _ flow.Set, _ []handlers.Waiting) {
		kind, key, part := all.ObjectOf(o)
		switch {
		case kind == "":
			for _, name := range []string{"r1", "a%2Fb", "f1", "f2"} {
				if strings.Contains(string(o)+"/", "/"+name+"/") {
					t.Errorf("owner %s has no object", o)
				}
			}
		case db.Get(kind, key) == nil:
			t.Errorf("owner %s: there is no %s %s", o, kind, key)
		case part == "":
			whole[key] = true
		}
	}, all.Handlers()...)
	for _, name := range []string{"r1", "a/b", "f1", "f2"} {
		if !whole[name] {
			t.Errorf("no owner for all of %s", name)
		}
	}
}
