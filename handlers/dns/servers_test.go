package dns

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"kvnet/handlers/internal/handlertest"
	"kvnet/model"
	"kvnet/model/decide"
)

// putWithStatus stores a network, and what the leader decides about its DNS servers.
func putWithStatus(l *handlertest.Lab, n *model.Network) {
	l.Put(n)
	db := l.DB.Snapshot().View
	l.Put(&model.NetworkStatus{ID: n.ID, Life: db.Network(n.ID).Created, DNS: decide.DNS(db, n)})
}

func parseAddresses(list string) (out []netip.Addr) {
	for text := range strings.FieldsSeq(list) {
		out = append(out, netip.MustParseAddr(text))
	}
	return out
}

func TestUnknownNamesGoToNamedServersWithAPath(t *testing.T) {
	everything := netip.MustParsePrefix("0.0.0.0/0")
	router := func(edit func(*model.Router)) *model.Router {
		r := handlertest.Router("edge", "n0", "lan")
		r.External.NetworkID = "out"
		if edit != nil {
			edit(r)
		}
		return r
	}
	firewall := handlertest.Port(0x50, "n0", "10.30.0.254", "")
	firewall.AllowedAddresses = []netip.Prefix{everything}
	const none, site = "{[] [] []}", "{[192.0.2.53] [] []}"
	for why, c := range map[string]struct {
		servers string
		with    model.Object
		want    string // named, guests, gateways
	}{
		"built-in servers":       {"", router(nil), none},
		"SNAT":                   {"192.0.2.53", router(nil), site},
		"no router":              {"192.0.2.53", nil, none},
		"no external network":    {"192.0.2.53", router(func(r *model.Router) { r.External = nil }), none},
		"no SNAT":                {"192.0.2.53", router(func(r *model.Router) { r.EnableSNAT = false }), none},
		"a VM that routes":       {"192.0.2.53", firewall, site},
		"a blocked server":       {"198.51.100.1", router(nil), none},
		"the administrator's":    {"198.51.100.53", router(nil), "{[198.51.100.53] [] []}"},
		"a static route":         {"198.51.100.1", router(func(r *model.Router) { r.Routes = []model.Route{{Destination: everything}} }), "{[198.51.100.1] [] []}"},
		"unrouted IPv6":          {"2001:db8::53", router(nil), none},
		"routed IPv6":            {"2001:db8::53", router(func(r *model.Router) { r.RouteExternal6 = true }), "{[2001:db8::53] [] []}"},
		"a path to one of two":   {"10.30.0.53 192.0.2.53", nil, "{[10.30.0.53 192.0.2.53] [10.30.0.53] []}"},
		"a VM of a LAN":          {"10.40.0.53", router(nil), "{[10.40.0.53] [10.40.0.53] []}"},
		"another host of a LAN":  {"10.40.0.54", router(nil), "{[10.40.0.54] [] []}"},
		"the router's address":   {"10.30.0.1", router(nil), "{[] [] [10.30.0.1]}"},
		"the stand-in's address": {"10.30.0.1", nil, "{[] [] [10.30.0.1]}"},
		"a possible gateway":     {"10.30.0.1", firewall, "{[10.30.0.1] [10.30.0.1] []}"},
		"a VM as the gateway":    {"10.30.0.1", handlertest.Port(0x50, "n0", "10.30.0.1", ""), "{[10.30.0.1] [10.30.0.1] []}"},
	} {
		l := loadedCloud(t)
		out := handlertest.Network(model.NetworkFLAT, "out", "", "172.30.0.0/24")
		out.BlockedPrefixes = []netip.Prefix{netip.MustParsePrefix("198.51.100.0/24")}
		out.DNSes = parseAddresses("198.51.100.53")
		l.Put(out, handlertest.Network(model.NetworkVLAN, "lan", "400", "10.40.0.0/24"), handlertest.Port(0x51, "lan", "10.40.0.53", ""))
		n := namedNetwork(0, "internal")
		n.DefaultRoute = true
		n.DNSes = parseAddresses(c.servers)
		putWithStatus(l, n)
		if c.with != nil {
			l.Put(c.with)
		}
		if got := fmt.Sprint(classifiedServers.Of(l.DB.Snapshot().View, n.ID)); got != c.want {
			t.Errorf("%s: got %s, want %s", why, got, c.want)
		}
	}
}
