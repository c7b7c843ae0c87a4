package cli

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"path"
	"slices"
	"strings"

	"go4.org/netipx"

	"kvnet/internal/dedup"
	"kvnet/model"
	"kvnet/model/decide"
	"kvnet/model/ipam"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/client"
)

// address is an address that somebody has, or a range of a pool that nobody has.
type address struct {
	Network   string     `json:"networkId"`
	First     netip.Addr `json:"first"`
	Last      netip.Addr `json:"last"`
	Available bool       `json:"available"`
	UsedBy    []string   `json:"usedBy,omitempty"`
}

var addresses = &Kind{
	Singular: "address", Plural: "addresses", aliases: []string{"ip", "ips"}, wrapper: "addresses", Filters: []string{"network"},
	columns: []string{"NETWORK", "ADDRESS", "AVAILABLE", "USED-BY"},
	list: func(ctx context.Context, s Session) (rows []row, err error) {
		x, err := readHolders(ctx, s.Client, s.Filter.Network)
		if err != nil {
			return nil, err
		}
		for _, n := range x.networks {
			if n.Plain || !picks(s.Filter.Network, n.ID) {
				continue
			}
			for _, a := range addressesOf(n, x.usersIn(n)) {
				name := strings.Join(slices.Compact([]string{a.First.String(), a.Last.String()}), "-")
				rows = append(rows, row{key: a.Network + "/" + name, aliases: []string{a.Network, name}, value: a, cells: []string{a.Network, name, fmt.Sprint(a.Available), commas(a.UsedBy)}})
			}
		}
		return rows, nil
	},
}

// isAddressName reports whether a name ends with an address or a range, and so is not that of a network.
func isAddressName(name string) bool {
	first, _, _ := strings.Cut(path.Base(name), "-")
	_, err := netip.ParseAddr(first)
	return err == nil
}

// holders is a copy of the server's address index.
type holders struct {
	db       state.View
	networks []*model.Network
	uses     map[string][]addressUser // by network
}

type addressUser struct {
	ipam.Holder
	name string
}

// holderNames start the names of holders, by role.
var holderNames = map[ipam.Role]string{
	ipam.Port: "port/", ipam.Allowed: "port/", ipam.VIP: "loadbalancer/", ipam.SNAT: "router/", ipam.NextHop: "peer-of/",
	ipam.Floating: "floating-ip/", ipam.Node: "node/",
}

// readHolders reads at least those of a network, or all if network is empty.
func readHolders(ctx context.Context, c client.Client, network string) (x holders, err error) {
	stored, isAlone := onServer(ctx, c), false
	if network != "" {
		if err := stored.loadSelected(networks, client.Selection{Network: network}); err != nil {
			return x, err
		}
		n := stored.objects[networks][network]
		isAlone = n != nil && modelOf(n).(*model.Network).Type.IsTunnel() // it shares its addresses with no other network, and no node
	}
	var objects []model.Object
	vms := map[string]string{} // by port
	for _, k := range []*Kind{nodes, ports, loadBalancers, routers, floatingIPs, networks} {
		if !isAlone {
			_, err = stored.all(k)
		} else if k != nodes && k != networks {
			err = stored.loadSelected(k, client.Selection{Network: network})
		}
		if err != nil {
			return x, err
		}
		bodies := stored.objects[k]
		for _, key := range slices.Sorted(maps.Keys(bodies)) {
			o := modelOf(bodies[key])
			objects = append(objects, o)
			if p, ok := bodies[key].(*api.Port); ok {
				vms[o.Key()] = p.QualifiedVMName()
			} else if n, ok := o.(*model.Network); ok {
				x.networks = append(x.networks, n)
			}
		}
	}
	db := state.New()
	if err := db.Replace(1, objects); err != nil {
		return x, fmt.Errorf("index the addresses: %w", err)
	}
	x.db, x.uses = db.Snapshot().View, map[string][]addressUser{}
	for _, o := range objects {
		held := x.db.AddressesOf(o)
		if h, ok := decide.IPv6Address(x.db, o); ok {
			held = append(held, h)
		}
		for _, h := range held {
			name := holderNames[h.Role] + h.Key
			if h.Role == ipam.Gateway {
				name = "gateway"
			} else if o.Kind() == model.KindPort {
				name = holderNames[h.Role] + cmp.Or(vms[h.Key], h.Key)
			}
			x.uses[h.Network] = append(x.uses[h.Network], addressUser{h, name})
		}
	}
	return x, x.addRemoteHosts(ctx, c)
}

// addRemoteHosts adds the addresses that stretched networks have learned.
func (x holders) addRemoteHosts(ctx context.Context, c client.Client) error {
	if !slices.ContainsFunc(x.networks, func(n *model.Network) bool { return n.EVPN.HasVNI() }) {
		return nil
	}
	routes, err := client.EVPNRoutes.List(ctx, c)
	for _, r := range routes {
		for _, text := range r.Addresses {
			if ip, _ := netip.ParseAddr(text); r.State != api.EVPNRouteLocal {
				x.uses[r.NetworkID] = append(x.uses[r.NetworkID], addressUser{ipam.Holder{Addr: ip}, "behind-vtep/" + r.VTEP})
			}
		}
	}
	return err
}

// usersIn says who has which address of a network, also in the other networks of its address space.
func (x holders) usersIn(n *model.Network) map[netip.Addr][]string {
	users := map[netip.Addr][]string{}
	space := x.db.AddressSpace(n, func(*model.Network) bool { return true })
	if !n.Type.IsTunnel() {
		space = append(space, ipam.Underlay)
	}
	for _, id := range space {
		for _, u := range x.uses[id] {
			// The networkName of a floating IP may be that of its VM.
			if n.InPrefixOrFloatingPool(u.Addr) || n.CIDR6.Contains(u.Addr) || id == n.ID && u.Role != ipam.Floating {
				users[u.Addr] = append(users[u.Addr], u.name)
			}
		}
	}
	for ip, names := range users {
		users[ip] = dedup.List(names)
	}
	return users
}

// addressesOf returns the used addresses of a network and the gaps that they leave in its pools, in order.
func addressesOf(n *model.Network, used map[netip.Addr][]string) (out []address) {
	var free netipx.IPSetBuilder
	free.AddRange(netipx.IPRangeFrom(decide.PoolRange(n)))
	free.AddRange(netipx.IPRangeFrom(n.FloatingPool.Start, n.FloatingPool.End))
	for _, ip := range n.DNSes {
		free.Remove(ip)
	}
	for ip, users := range used {
		free.Remove(ip)
		out = append(out, address{Network: n.ID, First: ip, Last: ip, UsedBy: users})
	}
	gaps, _ := free.IPSet() // it only leaves out a pool that is absent
	for _, gap := range gaps.Ranges() {
		out = append(out, address{Network: n.ID, First: gap.From(), Last: gap.To(), Available: true})
	}
	slices.SortFunc(out, func(a, b address) int { return a.First.Compare(b.First) })
	return out
}
