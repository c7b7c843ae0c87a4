package localdns

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"
)

const (
	// ttl is how many seconds a guest may keep a response, also a negative one.
	ttl = 5
	// maxAddresses keeps a response below 512 bytes, because nobody answers over TCP.
	maxAddresses = 8
	// maxQuery leaves room for the longest name with EDNS options, and bounds what is parsed.
	maxQuery = 1232
)

// Respond returns the response to a query from a VM of a zone. It returns nil if the query is not for a local name or
// is malformed, and so is for the network's DNS servers.
func (d *Directory) Respond(from ZoneID, message []byte) []byte {
	var query dns.Msg
	if len(message) > maxQuery || query.Unpack(message) != nil || query.Response || query.Opcode != dns.OpcodeQuery ||
		len(query.Question) != 1 || query.Question[0].Qclass != dns.ClassINET {
		return nil
	}
	a, local := d.lookUp(from, query.Question[0])
	if !local {
		return nil
	}
	response := new(dns.Msg).SetReply(&query)
	response.Authoritative = true
	response.RecursionAvailable = true
	response.Compress = true
	response.Answer = a.records
	if !a.exists {
		response.Rcode = dns.RcodeNameError
	}
	if len(a.records) == 0 {
		response.Ns = []dns.RR{&dns.SOA{Hdr: header(a.origin, dns.TypeSOA), Ns: a.origin, Mbox: ".", Serial: 1, Minttl: ttl}}
	}
	if query.IsEdns0() != nil { // without it, systemd-resolved would take the server for an old one
		response.SetEdns0(maxQuery, false)
	}
	packed, err := response.Pack()
	if err != nil {
		return nil
	}
	return packed
}

type answer struct {
	// origin is the domain that the name is in.
	origin  string
	exists  bool
	records []dns.RR
}

func header(name string, kind uint16) dns.RR_Header {
	return dns.RR_Header{Name: name, Rrtype: kind, Class: dns.ClassINET, Ttl: ttl}
}

func (d *Directory) lookUp(from ZoneID, q dns.Question) (a answer, local bool) {
	d.mu.RLock()
	defer d.mu.RUnlock()
	own := d.zones[from]
	if own == nil {
		return a, false
	}
	visible := []*zone{own}
	for _, id := range own.Neighbours {
		if z := d.zones[id]; z != nil {
			visible = append(visible, z)
		}
	}
	name := strings.ToLower(q.Name)
	if ip := reverseAddress(name); ip.IsValid() {
		return lookUpAddress(visible, ip, q)
	}
	return lookUpName(visible, name, q)
}

// lookUpName prefers a VM to a load balancer of the same name, and then the first zone.
func lookUpName(visible []*zone, name string, q dns.Question) (a answer, local bool) {
	var balancers []*Record
	for _, z := range visible {
		h, inZone := z.parse(name)
		if !inZone {
			continue
		}
		local = true
		a.origin = dns.Fqdn(z.Domain)
		found := z.byHost[h]
		vms := slices.DeleteFunc(slices.Clone(found), func(r *Record) bool { return r.LoadBalancer })
		if len(vms) > 0 {
			return answer{a.origin, true, addresses(vms, q)}, true
		}
		if balancers == nil {
			balancers = found
		}
		// NXDOMAIN for a namespace would deny the names below it.
		a.exists = a.exists || len(found) > 0 || h.namespace == z.Namespace && z.namespaces[h.label] > 0
	}
	a.records = addresses(balancers, q)
	return a, local
}

// parse reads LABEL.DOMAIN, or LABEL.NAMESPACE.DOMAIN for a namespace with records. Other names below the domain may
// be the site's, such as wiki.corp.internal.
func (z *zone) parse(name string) (h host, inZone bool) {
	if !dns.IsSubDomain(dns.Fqdn(z.Domain), name) {
		return h, false
	}
	labels := dns.SplitDomainName(name)
	switch len(labels) - dns.CountLabel(z.Domain) {
	case 1:
		return host{labels[0], z.Namespace}, true
	case 2:
		return host{labels[0], labels[1]}, labels[1] == z.Namespace || z.namespaces[labels[1]] > 0
	}
	return h, false
}

func addresses(records []*Record, q dns.Question) (out []dns.RR) {
	var all []netip.Addr
	for _, r := range records {
		all = append(all, r.Addresses...)
	}
	slices.SortFunc(all, netip.Addr.Compare)
	for _, ip := range slices.Compact(all) {
		switch {
		case len(out) == maxAddresses:
		case ip.Is4() && (q.Qtype == dns.TypeA || q.Qtype == dns.TypeANY):
			out = append(out, &dns.A{Hdr: header(q.Name, dns.TypeA), A: ip.AsSlice()})
		case ip.Is6() && (q.Qtype == dns.TypeAAAA || q.Qtype == dns.TypeANY):
			out = append(out, &dns.AAAA{Hdr: header(q.Name, dns.TypeAAAA), AAAA: ip.AsSlice()})
		}
	}
	return out
}

func lookUpAddress(visible []*zone, ip netip.Addr, q dns.Question) (a answer, local bool) {
	a.origin = q.Name
	for _, z := range visible {
		var names []string
		for _, r := range z.byAddress[ip] {
			if !r.LoadBalancer {
				names = append(names, z.Name(r))
			}
		}
		if len(names) > 0 {
			a.exists = true
			if q.Qtype == dns.TypePTR || q.Qtype == dns.TypeANY {
				a.records = []dns.RR{&dns.PTR{Hdr: header(q.Name, dns.TypePTR), Ptr: dns.Fqdn(slices.Min(names))}}
			}
			return a, true
		}
		local = local || slices.ContainsFunc(z.Prefixes, func(p netip.Prefix) bool { return p.Contains(ip) })
	}
	return a, local
}

// reverseAddress returns the address that a name in in-addr.arpa or ip6.arpa stands for, or an invalid one.
func reverseAddress(name string) netip.Addr {
	const nibbles = 32
	var text string
	if rest, ok := strings.CutSuffix(name, ".in-addr.arpa."); ok {
		labels := strings.Split(rest, ".")
		slices.Reverse(labels)
		text = strings.Join(labels, ".")
	} else if rest, ok := strings.CutSuffix(name, ".ip6.arpa."); ok && strings.Count(rest, ".") == nibbles-1 {
		labels := strings.Split(rest, ".")
		slices.Reverse(labels)
		var groups []string
		for group := range slices.Chunk(labels, 4) {
			groups = append(groups, strings.Join(group, ""))
		}
		text = strings.Join(groups, ":")
	}
	ip, _ := netip.ParseAddr(text)
	if canonical, _ := dns.ReverseAddr(ip.String()); canonical != name {
		return netip.Addr{}
	}
	return ip
}
