package leader_test

import (
	"fmt"
	"net/netip"
	"testing"

	"kvnet/model"
	"kvnet/model/state"
)

func TestAPrefixStaysWithTheRouterThatHasIt(t *testing.T) {
	t.Parallel()
	l, _, _ := decider(t, nil)
	network := func(id, cidr string, grants ...netip.Prefix) {
		l.client(&model.Network{ID: id, Type: model.NetworkFLAT, CIDR: cidr, RoutedPrefixes: grants})
	}
	router := func(name string, routes bool, internal ...string) {
		l.client(&model.Router{Name: name, RouteExternal: routes, Internal: internal, External: &model.External{NetworkID: "ext"}})
	}
	want := func(what, older, younger string) {
		t.Helper()
		eventually(t, l.db, what, func(s state.Snapshot) bool {
			routed := func(name string) string {
				if st := s.RouterStatus(name); st != nil {
					return fmt.Sprint(st.Routed)
				}
				return ""
			}
			return routed("older") == older && routed("younger") == younger
		})
	}
	network("ext", "172.16.0.0/24")
	network("a", "10.0.0.0/24")
	network("b", "10.0.1.0/24")
	network("copy", "10.0.1.128/25")
	network("own", "10.0.9.0/24")
	network("on-link", "172.16.0.128/25")
	router("older", false, "a", "copy")
	router("younger", true, "b", "on-link")
	want("only one router asks", "[]", "[10.0.1.0/24]")

	router("older", true, "a", "copy")
	want("the older router asks later", "[10.0.0.0/24]", "[10.0.1.0/24]")
	network("a", "10.0.0.0/23")
	router("older", true, "a", "copy", "own")
	want("a network is widened over another router's", "[10.0.0.0/24 10.0.9.0/24]", "[10.0.1.0/24]")

	l.remove(model.KindRouter, "younger")
	want("its prefix is held down", "[10.0.0.0/24 10.0.9.0/24]", "")
	eventually(t, l.db, "the decision is gone", func(s state.Snapshot) bool { return s.Get(model.KindRouterStatus, "younger") == nil })
	l.endHoldDowns()
	want("the holder is deleted", "[10.0.0.0/23 10.0.9.0/24]", "")
	router("younger", true, "b")
	network("ext", "172.16.0.0/24", netip.MustParsePrefix("10.0.1.0/24"), netip.MustParsePrefix("fd00::/48"))
	want("the grant is narrowed", "[10.0.1.128/25]", "[]")
}
