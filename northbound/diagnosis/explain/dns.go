package explain

import (
	"slices"

	"kvnet/handlers/dns"
	"kvnet/southbound/flow"
)

// noteLocalNames says that kvnet answers some queries itself. The trace knows no lease, and so shows the path of the others.
func (f *fabric) noteLocalNames(request leg) {
	n, p := request.sender.network, request.packet
	if request.sender.port == nil || n == nil || n.DNSDomain == "" || p.Protocol != flow.ProtoUDP || p.DstPort != dns.Port {
		return
	}
	if slices.Contains(dns.ServersOf(f.DB.View, n.ID), p.Dst) {
		f.note("kvnet itself answers for the VMs and load balancers in the domain %s, whatever this trace shows. It is about queries for other names.", n.DNSDomain)
		f.note("A VM can send %d queries a second to its network's DNS servers. kvnet describe port shows how many were dropped.", flow.DNSRate)
	} else {
		f.note("%s is not a DNS server of network %s, so kvnet does not answer this query for names in the domain %s.", p.Dst, n.ID, n.DNSDomain)
	}
}
