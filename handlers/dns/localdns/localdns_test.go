package localdns

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/miekg/dns"
)

var app, data, other = ZoneOf("blue/app"), ZoneOf("blue/data"), ZoneOf("green/app")

var (
	builtIn = netip.MustParseAddr("192.0.2.8")
	site    = netip.MustParseAddr("192.0.2.53")
	guest   = netip.MustParseAddr("10.10.0.53")
	gateway = netip.MustParseAddr("10.10.0.1")
	servers = Servers{Named: []netip.Addr{site, guest}, Guests: []netip.Addr{guest}, Gateways: []netip.Addr{gateway}}
)

func record(label, namespace string, addresses ...string) *Record {
	r := &Record{Label: label, Namespace: namespace}
	for _, text := range addresses {
		r.Addresses = append(r.Addresses, netip.MustParseAddr(text))
	}
	return r
}

func balancer(label, address string) *Record {
	r := record(label, "blue", address)
	r.LoadBalancer = true
	return r
}

// example has blue's two networks behind a router, the first shared with red, and green's network with the same prefix.
func example(t testing.TB) *Directory {
	var u Update
	prefixes := []netip.Prefix{netip.MustParsePrefix("10.10.0.0/24")}
	u.SetZone(app, &Zone{Domain: "internal", Namespace: "blue", Prefixes: prefixes, Neighbours: []ZoneID{data}, Servers: servers})
	u.SetZone(data, &Zone{Domain: "internal", Namespace: "blue", Neighbours: []ZoneID{app}})
	u.SetZone(other, &Zone{Domain: "internal", Namespace: "green", Prefixes: prefixes})
	for id, records := range map[ZoneID][]*Record{
		app: {
			record("web", "blue", "10.10.0.11", "2001:db8::11"), record("web", "red", "10.10.0.21"), record("db", "red", "10.10.0.22"),
			record("both", "blue", "10.10.0.13"), balancer("db", "10.10.0.250"), balancer("shop", "10.10.0.251"),
		},
		data:  {record("db", "blue", "10.20.0.12"), record("both", "blue", "10.20.0.13")},
		other: {record("mail", "green", "10.10.0.11")},
	} {
		for i, r := range records {
			u.SetRecord(id, fmt.Sprint(i), r)
		}
	}
	// Agents get it as JSON.
	text, err := json.Marshal(u)
	var received Update
	if err != nil || json.Unmarshal(text, &received) != nil {
		t.Fatalf("%s: %v", text, err)
	}
	d := new(Directory)
	d.Apply(received)
	return d
}

const forwarded = "forwarded"

func ask(t *testing.T, d *Directory, from ZoneID, name string, kind uint16) string {
	t.Helper()
	return askAt(t, d, from, builtIn, name, kind)
}

func askAt(t *testing.T, d *Directory, from ZoneID, server netip.Addr, name string, kind uint16) string {
	t.Helper()
	query, err := new(dns.Msg).SetQuestion(dns.Fqdn(name), kind).Pack()
	if err != nil {
		t.Fatal(err)
	}
	packed := d.Respond(from, server, query)
	if packed == nil {
		return forwarded
	}
	var response dns.Msg
	if err := response.Unpack(packed); err != nil || len(packed) > dns.MinMsgSize || response.Authoritative && len(response.Answer) == 0 && len(response.Ns) != 1 {
		t.Fatalf("%d bytes, %v: %v", len(packed), err, response)
	}
	values := []string{dns.RcodeToString[response.Rcode]}
	for _, rr := range response.Answer {
		values = append(values, dns.Field(rr, 1))
	}
	return strings.Join(values, " ")
}

func TestAVMSeesTheNamesBehindItsRouter(t *testing.T) {
	d := example(t)
	for _, c := range []struct {
		why  string
		from ZoneID
		name string
		kind uint16
		want string
	}{
		{"a VM of the network", app, "web.internal", dns.TypeA, "NOERROR 10.10.0.11"},
		{"IPv6, in any case", data, "Web.INTERNAL", dns.TypeAAAA, "NOERROR 2001:db8::11"},
		{"another type", app, "web.internal", dns.TypeMX, "NOERROR"},
		{"another namespace has its own names", app, "web.red.internal", dns.TypeA, "NOERROR 10.10.0.21"},
		{"the owner has such names too", app, "web.blue.internal", dns.TypeA, "NOERROR 10.10.0.11"},
		{"a VM wins over a load balancer and over other namespaces", app, "db.internal", dns.TypeA, "NOERROR 10.20.0.12"},
		{"a load balancer", data, "shop.internal", dns.TypeA, "NOERROR 10.10.0.251"},
		{"the nearest interface", data, "both.internal", dns.TypeA, "NOERROR 10.20.0.13"},
		{"a namespace exists as a parent", app, "red.internal", dns.TypeA, "NOERROR"},
		{"an unknown VM", app, "mail.internal", dns.TypeA, "NXDOMAIN"},
		{"an unknown VM of a namespace", app, "mail.red.internal", dns.TypeA, "NXDOMAIN"},
		{"another tenant", other, "web.internal", dns.TypeA, "NXDOMAIN"},
		{"a dot in a label", app, `web\.red.internal`, dns.TypeA, "NXDOMAIN"},
		{"the site's subdomain", app, "wiki.corp.internal", dns.TypeA, forwarded},
		{"the domain itself", app, "internal", dns.TypeSOA, forwarded},
		{"a similar domain", app, "web.xinternal", dns.TypeA, forwarded},
		{"an unknown zone", ZoneOf("none"), "web.internal", dns.TypeA, forwarded},
		{"an address", app, "11.0.10.10.in-addr.arpa", dns.TypePTR, "NOERROR web.internal."},
		{"that of another tenant", other, "11.0.10.10.in-addr.arpa", dns.TypePTR, "NOERROR mail.internal."},
		{"that of another namespace", data, "21.0.10.10.in-addr.arpa", dns.TypePTR, "NOERROR web.red.internal."},
		{"an IPv6 address", app, "1.1." + strings.Repeat("0.", 22) + "8.b.d.0.1.0.0.2.ip6.arpa", dns.TypePTR, "NOERROR web.internal."},
		{"a free address", app, "99.0.10.10.in-addr.arpa", dns.TypePTR, "NXDOMAIN"},
		{"a host of a LAN", app, "99.0.20.10.in-addr.arpa", dns.TypePTR, forwarded},
	} {
		if got := ask(t, d, c.from, c.name, c.kind); got != c.want {
			t.Errorf("%s: %s is %q, want %q", c.why, c.name, got, c.want)
		}
	}
}

func TestAVMSeesOnlyTheLongNamesOfAPeer(t *testing.T) {
	d := example(t)
	asker := ZoneOf("asker")
	var u Update
	u.SetZone(asker, &Zone{Domain: "lab", Namespace: "grey", Peers: []Peer{
		{Zone: app, Namespace: "blue", Prefix: netip.MustParsePrefix("10.10.0.0/24")},
		{Zone: data, Namespace: "blue", Prefix: netip.MustParsePrefix("10.20.0.12/32")},
	}})
	d.Apply(u)
	for _, c := range []struct {
		why, name string
		kind      uint16
		want      string
	}{
		{"a VM, in the asker's domain", "web.blue.lab", dns.TypeA, "NOERROR 10.10.0.11"},
		{"a Service", "shop.blue.lab", dns.TypeA, "NOERROR 10.10.0.251"},
		{"a VM wins over a Service", "db.blue.lab", dns.TypeA, "NOERROR 10.20.0.12"},
		{"only addresses that the peering reaches", "both.blue.lab", dns.TypeA, "NOERROR 10.10.0.13"},
		{"a family that it does not reach", "web.blue.lab", dns.TypeAAAA, "NOERROR"},
		{"the peer's own domain", "web.blue.internal", dns.TypeA, forwarded},
		{"a short name", "web.lab", dns.TypeA, "NXDOMAIN"},
		{"a guest of the peer's network", "web.red.lab", dns.TypeA, forwarded},
		{"an address", "11.0.10.10.in-addr.arpa", dns.TypePTR, forwarded},
	} {
		if got := ask(t, d, asker, c.name, c.kind); got != c.want {
			t.Errorf("%s: %s is %q, want %q", c.why, c.name, got, c.want)
		}
	}
}

func TestNamedServersGetWhatHasNoRecord(t *testing.T) {
	d := example(t)
	const web, shop, pointer = "NOERROR 10.10.0.11", "NOERROR 10.10.0.251", "NOERROR web.internal."
	for _, c := range []struct {
		name                       string
		kind                       uint16
		atSite, atGuest, atGateway string
	}{
		{"web.internal", dns.TypeA, web, web, web},
		{"shop.internal", dns.TypeA, shop, shop, shop},
		{"db.internal", dns.TypeAAAA, "NOERROR", "NOERROR", "NOERROR"},
		{"web.red.internal", dns.TypeSOA, forwarded, forwarded, "NOERROR"},
		{"corp.internal", dns.TypeA, forwarded, forwarded, "NXDOMAIN"},
		{"red.internal", dns.TypeA, forwarded, forwarded, "NOERROR"},
		{"mail.red.internal", dns.TypeA, forwarded, forwarded, "NXDOMAIN"},
		{"11.0.10.10.in-addr.arpa", dns.TypePTR, pointer, forwarded, pointer},
		{"11.0.10.10.in-addr.arpa", dns.TypeSOA, forwarded, forwarded, "NOERROR"},
		{"99.0.10.10.in-addr.arpa", dns.TypePTR, forwarded, forwarded, "NXDOMAIN"},
		{"example.org", dns.TypeA, forwarded, forwarded, "REFUSED"},
	} {
		for server, want := range map[netip.Addr]string{site: c.atSite, guest: c.atGuest, gateway: c.atGateway} {
			if got := askAt(t, d, app, server, c.name, c.kind); got != want {
				t.Errorf("%s %s at %s is %q, want %q", dns.TypeToString[c.kind], c.name, server, got, want)
			}
		}
	}
}

func TestEDNSFollowsItsRFCs(t *testing.T) {
	d := example(t)
	for why, c := range map[string]struct {
		edit  func(*dns.Msg)
		rcode int
	}{
		"the DO bit":        {func(m *dns.Msg) { m.IsEdns0().SetDo() }, dns.RcodeSuccess},
		"an unknown flag":   {func(m *dns.Msg) { m.IsEdns0().SetZ(0x80) }, dns.RcodeSuccess},
		"an unknown option": {func(m *dns.Msg) { m.IsEdns0().Option = []dns.EDNS0{&dns.EDNS0_LOCAL{Code: 100}} }, dns.RcodeSuccess},
		"a later version":   {func(m *dns.Msg) { m.IsEdns0().SetVersion(1) }, dns.RcodeBadVers},
		"two records":       {func(m *dns.Msg) { m.SetEdns0(512, false) }, dns.RcodeFormatError},
		"a name":            {func(m *dns.Msg) { m.IsEdns0().Hdr.Name = "a." }, dns.RcodeFormatError},
	} {
		query := new(dns.Msg).SetQuestion("web.internal.", dns.TypeA).SetEdns0(4096, false)
		c.edit(query)
		packed, err := query.Pack()
		var response dns.Msg
		if err != nil || response.Unpack(d.Respond(app, builtIn, packed)) != nil || len(response.Extra) != 1 {
			t.Fatalf("%s: %v: %v", why, err, &response)
		}
		opt := response.IsEdns0()
		if response.Rcode != c.rcode || (len(response.Answer) > 0) != (c.rcode == dns.RcodeSuccess) ||
			opt.Do() != query.IsEdns0().Do() || opt.Version() != 0 || opt.Z() != 0 || len(opt.Option) > 0 {
			t.Errorf("%s: %v", why, &response)
		}
	}
}

func TestRemovedRecordsLeaveNothing(t *testing.T) {
	d := example(t)
	var u Update
	for key := range d.zones[app].records {
		u.SetRecord(app, key, nil)
	}
	d.Apply(u)
	if z := d.zones[app]; len(z.records)+len(z.byHost)+len(z.byAddress)+len(z.namespaces) > 0 {
		t.Errorf("the zone has %+v", z)
	}
}

func TestTheLargestResponseNeedsNoTCP(t *testing.T) {
	label := strings.Repeat("a", 63)
	domain := label + "." + label[:61]
	var u Update
	u.SetZone(app, &Zone{Domain: domain})
	for i := range 100 {
		u.SetRecord(app, fmt.Sprint(i), record(label, label, fmt.Sprintf("2001:db8::%x", i)))
	}
	d := new(Directory)
	d.Apply(u)
	if got := ask(t, d, app, label+"."+label+"."+domain, dns.TypeAAAA); strings.Count(got, " ") != maxAddresses {
		t.Errorf("got %s", got)
	}
	if got := ask(t, d, app, strings.ToUpper("b"+label[1:]+"."+label+"."+domain), dns.TypeA); got != "NXDOMAIN" {
		t.Errorf("got %s", got)
	}
}

func FuzzRespond(f *testing.F) {
	for _, name := range []string{"web.internal.", "11.0.10.10.in-addr.arpa.", "a.red.internal."} {
		query, _ := new(dns.Msg).SetQuestion(name, dns.TypeANY).SetEdns0(4096, true).Pack()
		f.Add(query)
	}
	d := example(f)
	f.Fuzz(func(t *testing.T, query []byte) {
		packed := d.Respond(app, gateway, query)
		var response dns.Msg
		if packed != nil && (response.Unpack(packed) != nil || !response.Response || len(packed) > dns.MinMsgSize) {
			t.Errorf("the response is %x", packed)
		}
	})
}

func TestAnAddressIsNamedOnlyForThoseWhoCanResolveIt(t *testing.T) {
	ip := netip.MustParseAddr("10.0.0.5")
	var u Update
	u.SetZone(ZoneOf("own"), &Zone{Domain: "internal"})
	u.SetZone(ZoneOf("neighbour"), &Zone{Domain: "lab", Neighbours: []ZoneID{ZoneOf("own")}})
	u.SetZone(ZoneOf("stranger"), &Zone{Domain: "internal"})
	u.SetRecord(ZoneOf("own"), "port", &Record{Label: "web", Addresses: []netip.Addr{ip}})
	var d Directory
	d.Apply(u)
	for network, want := range map[string]string{"own": "web.internal", "neighbour": "web.internal", "stranger": "", "nameless": ""} {
		if got := d.NameOf(ZoneOf(network), ip); got != want {
			t.Errorf("network %s knows it as %q, want %q", network, got, want)
		}
	}
}

func TestAPodsNameYieldsToOtherKinds(t *testing.T) {
	d := example(t)
	for name, want := range map[string]string{"web": "10.10.0.11", "db": "10.20.0.12", "shop": "10.10.0.251", "job": "10.10.0.99"} {
		pod := record(name, "blue", "10.10.0.99")
		pod.Pod = true
		var u Update
		u.SetRecord(app, "pod", pod)
		d.Apply(u)
		if got := ask(t, d, app, name+".internal", dns.TypeA); !strings.Contains(got, want) || strings.Count(got, ".0.") != 1 {
			t.Errorf("%s: got %s, want only %s", name, got, want)
		}
	}
}
