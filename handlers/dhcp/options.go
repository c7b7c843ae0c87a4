package dhcp

import (
	"fmt"
	"net"
	"strings"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/rfc1035label"

	"kvnet/model"
	"kvnet/model/state"
)

// namedOption is an option with its name and value as users read them.
type namedOption struct {
	dhcpv4.Option
	text string
}

// configured returns the options that come from the network's dhcpOptions. Those that the header repeats come last.
func (l lease) configured() (out []namedOption) {
	add := func(set bool, o dhcpv4.Option, name string, values ...string) {
		if set {
			out = append(out, namedOption{o, name + " " + strings.Join(values, " ")})
		}
	}
	o := l.options
	var ntp []net.IP
	var ntpTexts []string
	for _, ip := range o.NTPServers {
		ntp, ntpTexts = append(ntp, ip.AsSlice()), append(ntpTexts, ip.String())
	}
	add(l.hostName != "", dhcpv4.OptHostName(l.hostName), "host name", l.hostName)
	add(o.DomainName != "", dhcpv4.OptDomainName(o.DomainName), "domain", o.DomainName)
	add(len(o.SearchDomains) > 0, dhcpv4.OptDomainSearch(&rfc1035label.Labels{Labels: o.SearchDomains}), "search domains", o.SearchDomains...)
	add(len(ntp) > 0, dhcpv4.OptNTPServers(ntp...), "NTP servers", ntpTexts...)
	add(o.BootServer.IsValid(), dhcpv4.OptTFTPServerName(o.BootServer.String()), "boot server", o.BootServer.String())
	add(o.BootFile != "", dhcpv4.OptBootFileName(o.BootFile), "boot file", o.BootFile)
	return out
}

// addConfigured adds the network's dhcpOptions that the client requests. They get only the room that name servers and
// routes leave, so setting one never costs a guest a route.
func (r *reply) addConfigured(q *dhcpv4.DHCPv4, l lease, room int) {
	if l.options.BootServer.IsValid() {
		r.message.ServerIPAddr = l.options.BootServer.AsSlice()
	}
	r.message.BootFileName = l.options.BootFile
	for _, o := range r.options {
		n := len(o.Value.ToBytes())
		room -= n + optionHead*(max(0, n-1)/maxOption+1)
	}
	for _, o := range l.configured() {
		if size := optionHead + len(o.Value.ToBytes()); size <= room && q.IsOptionRequested(o.Code) {
			r.options, room = append(r.options, o.Option), room-size
		}
	}
}

// Describe lists what the leases of a port say. It is empty if kvnet gives the port none.
func Describe(db state.View, mac model.MAC) []string {
	return append(DescribeIn(db.In(model.IPv4), mac), DescribeIn(db.In(model.IPv6), mac)...)
}

// DescribeIn is Describe for the family of the view.
func DescribeIn(db state.View, mac model.MAC) []string {
	if db.Family() == model.IPv6 {
		return describe6(db, mac)
	}
	l, ok := leaseOf(db, mac)
	if !ok {
		return nil
	}
	out := []string{fmt.Sprintf("address %s/%d", l.ip, l.prefix.Bits())}
	if l.defaultRoute {
		out = append(out, "gateway "+l.server.String())
	}
	if servers := l.nameServers(len(l.dnses)); len(servers) > 0 {
		out = append(out, "DNS servers "+strings.Trim(fmt.Sprint(servers), "[]"))
	}
	for _, o := range l.configured() {
		out = append(out, o.text)
	}
	return out
}
