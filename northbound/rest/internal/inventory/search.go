package inventory

import (
	"cmp"
	"net/netip"
	"path"
	"slices"
	"strings"

	"kvnet/handlers/dns"
	"kvnet/model"
	"kvnet/model/defaults"
	"kvnet/model/state"
	"kvnet/northbound/api"
	"kvnet/northbound/diagnosis"
)

// Query selects objects. Empty fields match all.
type Query struct {
	// Text is a part of a name, an address or a MAC. Case is ignored.
	Text  string
	Kind  model.Kind
	Scope api.Scope
	// Offset and Limit select a page of the matches. Neither may be negative.
	Offset, Limit int
}

// How well an object matches the text of a query.
const (
	matchExact = iota
	matchAddressUse
	matchPrefix
	matchPart
	matchMention
	matchNone
)

// Search returns the best matches first, and among equal ones those with something wrong.
func Search(site Site, q Query) api.SearchResult {
	db := site.Snapshot
	text := strings.ToLower(strings.TrimSpace(q.Text))
	wanted, usual := parseAddress(text)
	var behindFloatingIP []model.Object
	for f := range db.FloatingIPsByAddress(wanted.ip) {
		behindFloatingIP = append(behindFloatingIP, diagnosis.TargetOf(db, f))
	}
	var found []entry
	for _, k := range kinds {
		if q.Kind != "" && q.Kind != k {
			continue
		}
		for o := range candidates(db, k, q.Scope) {
			if !inScope(db, o, q.Scope) {
				continue
			}
			rank := match(db, o, text, wanted.ip)
			if usual != text {
				rank = min(rank, match(db, o, usual, wanted.ip))
			}
			if slices.Contains(behindFloatingIP, o) {
				rank = min(rank, matchAddressUse)
			}
			if rank == matchNone && wanted != (address{}) && wanted.isMentionedBy(db, o) {
				rank = matchMention
			}
			if rank != matchNone {
				e := entryOf(site, o)
				e.rank = rank
				found = append(found, e)
			}
		}
	}
	slices.SortFunc(found, func(a, b entry) int {
		if c := cmp.Or(cmp.Compare(a.rank, b.rank), worstFirst(a, b),
			cmp.Compare(slices.Index(kinds, a.object.Kind()), slices.Index(kinds, b.object.Kind()))); c != 0 {
			return c
		}
		return byName(a, b)
	})
	out := api.SearchResult{Total: len(found), Objects: []api.ObjectSummary{}}
	found = found[min(q.Offset, len(found)):]
	for _, e := range found[:min(q.Limit, len(found))] {
		out.Objects = append(out.Objects, e.summary(db))
	}
	return out
}

// match compares an object with a text in lower case. ip is valid if the text is an address.
func match(db state.Snapshot, o model.Object, text string, ip netip.Addr) int {
	if text == "" {
		return matchExact
	}
	best := matchNone
	if ip.IsValid() && usesAddress(db, o, ip) {
		best = matchAddressUse
	}
	terms := termsOf(db, o)
	// The text must begin with the host name, or any part of a domain would match all its VMs.
	label, _, isQualified := strings.Cut(text, ".")
	if host, ok := o.(interface{ HostName() string }); ok && isQualified && strings.EqualFold(host.HostName(), label) {
		terms = append(terms, dns.NameOf(db.View, o))
	}
	for _, term := range terms {
		switch term = strings.ToLower(term); {
		case term == text:
			return matchExact
		case strings.HasPrefix(term, text):
			best = min(best, matchPrefix)
		case strings.Contains(term, text):
			best = min(best, matchPart)
		}
	}
	return best
}

// termsOf returns the texts by which an object is found.
func termsOf(db state.Snapshot, o model.Object) []string {
	origin := model.OriginOf(o)
	terms := append(addressesOf(db, o), o.Key(), path.Join(origin.Namespace, origin.Name))
	switch x := o.(type) {
	case *model.Network:
		return append(terms, x.Name)
	case *model.Port:
		for _, mac := range x.AllowedMACs {
			terms = append(terms, mac.String())
		}
		for _, prefix := range x.AllowedAddresses {
			terms = append(terms, prefix.String())
		}
		if st := db.PortStatus(x); st != nil {
			terms = append(terms, st.Interface)
		}
		if x.IsPod() {
			terms = append(terms, x.Origin.Name, x.Origin.Path())
		}
		return append(terms, x.VMName, defaults.VMPath(x.Origin.Namespace, x.VMName, x.NetworkID))
	case *model.Router:
		return append(terms, x.MAC.String(), db.ActiveRouterMAC(x).String())
	case *model.Node:
		return append(terms, string(x.IntegrationBridge), string(x.TunnelBridge))
	case *model.SecurityGroup:
		return append(terms, x.Name)
	}
	return terms
}

// usesAddress reports whether an address concerns an object without being its own.
func usesAddress(db state.Snapshot, o model.Object, ip netip.Addr) bool {
	switch x := o.(type) {
	case *model.Network:
		return x.InPrefixOrFloatingPool(ip) || x.CIDR6.Contains(ip)
	case *model.LoadBalancer:
		return slices.Contains(x.Members, ip) || x.VIP6.IsValid() && ip.Is6() && db.In(model.IPv6).ListedAs(x, ip).IsValid()
	case *model.Port:
		st := db.PortStatus(x)
		return st != nil && slices.Contains(st.VirtualIPs, ip)
	}
	return false
}
