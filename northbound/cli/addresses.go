package cli

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"kvnet/model"
	"kvnet/model/decide"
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
		all, err := client.Networks.List(ctx, s.Client)
		if err != nil {
			return nil, err
		}
		used, err := usersOfAddresses(ctx, s.Client)
		for _, n := range all {
			if !picks(s.Filter.Network, text(n.NetworkID)) {
				continue
			}
			used.add(n.NetworkID, n.GatewayIP, "gateway")
			for _, a := range addressesOf(n, used[text(n.NetworkID)]) {
				name := strings.Join(slices.Compact([]string{a.First.String(), a.Last.String()}), "-")
				rows = append(rows, row{key: a.Network + "/" + name, aliases: []string{a.Network, name}, value: a, cells: []string{a.Network, name, fmt.Sprint(a.Available), commas(a.UsedBy)}})
			}
		}
		return rows, err
	},
}

// users says who has which address, by network.
type users map[string]map[netip.Addr][]string

func (u users) add(network, ip *string, user string) {
	if a, err := netip.ParseAddr(text(ip)); err == nil { // a port may have none
		if u[text(network)] == nil {
			u[text(network)] = map[netip.Addr][]string{}
		}
		u[text(network)][a] = append(u[text(network)][a], user)
	}
}

func usersOfAddresses(ctx context.Context, c client.Client) (users, error) {
	ports, portsErr := client.Ports.List(ctx, c)
	balancers, balancersErr := client.LoadBalancers.List(ctx, c)
	routers, routersErr := client.Routers.List(ctx, c)
	floating, floatingErr := client.FloatingIPs.List(ctx, c)
	u, outside := users{}, map[string]*string{}
	for _, p := range ports {
		user := "port/" + cmp.Or(p.QualifiedVMName(), text(p.MAC))
		u.add(p.NetworkID, p.IP, user)
		for _, allowed := range p.AllowedAddresses {
			if a, err := netip.ParsePrefix(allowed); err == nil && a.IsSingleIP() && a.Addr().String() != text(p.IP) {
				u.add(p.NetworkID, new(a.Addr().String()), user)
			}
		}
	}
	for _, l := range balancers {
		u.add(l.NetworkID, l.VIP, "loadbalancer/"+text(l.Name))
	}
	for _, r := range routers {
		external := externalOf(r)
		outside[text(r.Name)] = external.Network
		u.add(external.Network, external.IP, "router/"+text(r.Name))
		if r.Peer != nil {
			u.add(external.Network, r.Peer.IP, "peer-of/"+text(r.Name))
		}
	}
	for _, f := range floating {
		u.add(outside[text(f.RouterName)], f.FloatingIP, "floating-ip/"+text(f.ID))
	}
	return u, cmp.Or(portsErr, balancersErr, routersErr, floatingErr)
}

// addressesOf returns the used addresses of a network and the gaps that they leave in its pool, in order.
func addressesOf(n api.Network, used map[netip.Addr][]string) (out []address) {
	next, last := decide.PoolRange(n.Apply(nil).(*model.Network))
	gap := func(to netip.Addr) {
		if last.Less(to) {
			to = last
		}
		if next.IsValid() && !to.Less(next) {
			out = append(out, address{Network: text(n.NetworkID), First: next, Last: to, Available: true})
		}
	}
	for _, ip := range slices.SortedFunc(maps.Keys(used), netip.Addr.Compare) {
		gap(ip.Prev())
		out = append(out, address{Network: text(n.NetworkID), First: ip, Last: ip, UsedBy: used[ip]})
		if next.IsValid() && !ip.Less(next) {
			next = ip.Next()
		}
	}
	gap(last)
	return out
}
