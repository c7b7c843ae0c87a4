package all_test

import (
	"net/netip"
	"strings"
	"testing"

	"kvnet/handlers/all"
	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/southbound/desired"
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
	desired.Compute(db.View, func(o flow.Owner, set flow.Set) {
		kind, key, part := all.ObjectOf(o)
		switch {
		case kind == "" && len(set.Problems) == 0 && (strings.HasPrefix(string(o), "icmp/") || strings.HasPrefix(string(o), "external/")):
			// They never wait: other owners say what the router lacks.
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

func TestOwnerNamesMapToObjects(t *testing.T) {
	for _, c := range []struct {
		owner     flow.Owner
		kind      model.Kind
		key, part string
	}{
		{"snat/r1", model.KindRouter, "r1", ""},
		{"snat/r1/port/m", model.KindRouter, "r1", "m"},
		{"network/r1/net", model.KindRouter, "r1", ""},
		{"lb/a%2Fb/member/10.0.0.1", model.KindLoadBalancer, "a/b", "10.0.0.1"},
		{"lb/web/fip/f1", model.KindFloatingIP, "f1", ""},
		{"lb/fip", model.KindLoadBalancer, "fip", ""},
		{owner: "securitygroup/check/web/10.0.0.1"},
		{owner: "pipeline/w1"},
		{owner: "snat"},
		{owner: "snat/%"},
		{owner: "unknown/r1"},
	} {
		if kind, key, part := all.ObjectOf(c.owner); kind != c.kind || key != c.key || part != c.part {
			t.Errorf("%+v: got %q, %q, %q", c, kind, key, part)
		}
	}
}

// Rules of an owner that its feature does not declare are missing from `kvnet describe`.
func TestEveryOwnerIsDeclared(t *testing.T) {
	db := handlertest.NewCloud(t, all.Handlers()...).DB.Snapshot()
	desired.Compute(db.View, func(o flow.Owner, _ flow.Set) {
		for _, kind := range model.WantedKinds {
			for s := range state.Objects(kind).In(db.View) {
				if all.OwnersOf(kind, s.Key)(o) {
					return
				}
			}
		}
		t.Errorf("owner %s belongs to no object", o)
	}, all.Handlers()...)
}
