package routerarp

import (
	"hash/crc32"
	"net/netip"
	"slices"
	"time"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/state"
)

// hopKey identifies an upstream router.
type hopKey struct {
	network string
	ip      netip.Addr
}

// nextHop is an upstream router. All routers that use it share its probes and checks.
type nextHop struct {
	hopKey
	routers map[string]map[*member]struct{} // by gateway
	uplinks []uplink
	paths   []*path // in the order of uplinks

	round   task      // starts or ends a round of probes
	began   time.Time // of the round that runs; zero: none
	dropped uint64    // packets that the prober had dropped by then
}

// member is what the prober knows of a router in one family.
type member struct {
	hop     *nextHop // nil: it has no upstream router or no gateway
	gateway string
	probe   *probe     // nil: it has no address to ask from, or is of IPv6
	address netip.Addr // its external one
}

// path leads from one gateway to an upstream router.
type path struct {
	uplink
	hop   *nextHop
	since time.Time
	// live says that the gateway has kvnet's rules. Before that nothing is sent: ONOS's rules, which give all
	// gateways one MAC, may still forward.
	live bool
	reachability
	check macCheck
}

// uplink is the connection of a reachable gateway to an external network.
type uplink struct {
	gateway string
	sw      model.DPID
	port    string
	vlan    uint16
	mac     model.MAC
	// With another session or number of carriers, the gateway may have missed a change.
	session  int64
	carriers int
}

// uplinksOf returns the uplinks to an external network, sorted by gateway.
var uplinksOf = state.NewFact(func(db state.View, network string) (out []uplink) {
	vlan, missing := handlers.VLANTag(db, network)
	if missing != nil {
		return nil
	}
	for n := range db.Gateways() {
		sw, st, port := db.Switch(n.GatewayDPID()), db.NodeStatus(n.Hostname), handlers.ExternalPatch(db, n, network)
		if sw == nil || !sw.Connected || sw.Silent || sw.Foreign || st == nil || st.ExternalMAC.IsZero() || db.SwitchPort(sw.DPID, port) == nil {
			continue
		}
		u := uplink{gateway: n.Hostname, sw: sw.DPID, port: port, vlan: vlan, mac: st.ExternalMAC, session: sw.Since.UnixNano()}
		for _, p := range n.PhysIntfs {
			if decide.Carrier(db, n, p) == decide.ConditionWorking {
				u.carriers++
			}
		}
		out = append(out, u)
	}
	return out
})

// usage says which upstream router a router uses, and from which gateway. The zero value means none.
type usage struct {
	hopKey
	gateway string
	uplinks []uplink
	address netip.Addr
}

func usageOf(db state.View, router string) usage {
	site := handlers.SiteOf(db, router)
	if !site.PeerIP.IsValid() || site.External == "" || site.Hostname == "" || site.PeerIP.Is6() && !routesIPv6(db, router) {
		return usage{}
	}
	return usage{hopKey{site.External, site.PeerIP}, site.Hostname, uplinksOf.Of(db, site.External), site.SNATIP}
}

// use moves a router to its upstream router and gateway.
func (w *work) use(m *member, u usage) {
	old, oldGateway := m.hop, m.gateway
	m.hop, m.gateway, m.address = w.hopOf(u.hopKey), u.gateway, u.address
	if m.hop != nil {
		w.setUplinks(m.hop, u.uplinks)
	}
	if m.hop == old && m.gateway == oldGateway {
		return
	}
	if h := m.hop; h != nil {
		if h.routers[m.gateway] == nil {
			h.routers[m.gateway] = map[*member]struct{}{}
		}
		h.routers[m.gateway][m] = struct{}{}
		if p := m.path(); p != nil {
			w.checkSoon(p)
		}
	}
	if old != nil {
		if delete(old.routers[oldGateway], m); len(old.routers[oldGateway]) == 0 {
			delete(old.routers, oldGateway)
		}
		if len(old.routers) == 0 {
			w.forgetHop(old)
		}
	}
}

// path returns the path that a router uses, or nil.
func (m *member) path() *path {
	if m.hop != nil {
		for _, p := range m.hop.paths {
			if p.gateway == m.gateway {
				return p
			}
		}
	}
	return nil
}

// hopOf finds or creates an upstream router. It returns nil for the zero key.
func (w *work) hopOf(k hopKey) *nextHop {
	h := w.hops[k]
	if h == nil && k.ip.IsValid() && w.config.Tables != nil {
		h = &nextHop{hopKey: k, routers: map[string]map[*member]struct{}{}}
		h.round.run = func() { w.advanceRound(h) }
		w.hops[k] = h
	}
	return h
}

func (w *work) forgetHop(h *nextHop) {
	w.setUplinks(h, nil)
	w.due.plan(&h.round, time.Time{})
	delete(w.hops, h.hopKey)
}

// setUplinks starts afresh with each uplink that has changed.
func (w *work) setUplinks(h *nextHop, uplinks []uplink) {
	if slices.Equal(h.uplinks, uplinks) {
		return
	}
	kept := map[uplink]*path{}
	for _, p := range h.paths {
		if slices.Contains(uplinks, p.uplink) {
			kept[p.uplink] = p
			continue
		}
		w.due.plan(&p.check.task, time.Time{})
		k := peerKey{p.sw, h.ip}
		if w.paths[k] = slices.DeleteFunc(w.paths[k], func(other *path) bool { return other == p }); len(w.paths[k]) == 0 {
			delete(w.paths, k)
		}
	}
	h.uplinks, h.paths = uplinks, nil
	for _, u := range uplinks {
		p := kept[u]
		if p == nil {
			p = &path{uplink: u, hop: h, since: time.Now()}
			p.check.run = func() { w.advanceCheck(p) }
			w.paths[peerKey{u.sw, h.ip}] = append(w.paths[peerKey{u.sw, h.ip}], p)
		}
		h.paths = append(h.paths, p)
	}
	w.report(h)
	// The offset keeps the replies of many upstream routers from arriving at once.
	offset := time.Duration(crc32.Update(crc32.ChecksumIEEE(h.ip.AsSlice()), crc32.IEEETable, []byte(h.network))) % replyWait
	w.roundBy(h, time.Now().Add(offset))
}
