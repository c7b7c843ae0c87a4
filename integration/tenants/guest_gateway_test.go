package tenants

import (
	"fmt"
	"strings"

	"kvnet/integration/internal/testsite"

	"github.com/miekg/dns"
)

// guestGateway has a VM take the gateway address of a network with local names, without an announcement.
func guestGateway(s *site, l layout) {
	for _, c := range []struct {
		grant    testsite.VMOption
		standsIn bool
	}{
		{testsite.Allowed(testsite.FirstSubnet + ".1/32"), false},
		{testsite.Allowed(testsite.FirstSubnet + ".0/24"), true},
		{testsite.WithoutIPAddress, true},
	} {
		n := s.AddNetwork("red", l, testsite.FirstSubnet, withNames())
		web, gateway := s.AddVM("web", n, w1, 11, named("web")), s.AddVM("gateway", n, w2, 12, c.grant)
		s.Settle()
		if c.standsIn { // a VM that only might be the gateway takes no names away
			s.expectName(web, "web.internal", dns.TypeA, web.Addr.String())
			s.RunIP(web, "neighbour", "flush", "all")
		}
		s.AddAddress(gateway, n.Address(1))
		s.ExpectConnection(web, n.Address(1), gateway, web.Addr)
		s.expectName(web, "web.internal", dns.TypeA, web.Addr.String())

		// A guest confirms its entry by unicast, whichever MAC it has there.
		for _, cached := range []string{gateway.MAC.String(), "fe:00:00:00:00:02"} {
			if !c.standsIn && cached != gateway.MAC.String() {
				continue
			}
			s.RunIP(web, "neighbour", "replace", n.Address(1).String(), "dev", "eth0", "lladdr", cached, "nud", "probe")
			s.Eventually("the confirmation of "+cached, func() error {
				entry := s.Output(web, "ip", "neighbour", "show", n.Address(1).String())
				if !strings.Contains(entry, gateway.MAC.String()) || strings.Contains(entry, "PROBE") {
					return fmt.Errorf("the guest has %q", entry)
				}
				return nil
			})
		}
	}
}
