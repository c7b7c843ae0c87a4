package tenants

import (
	"fmt"
	"strings"

	"github.com/miekg/dns"
)

// guestGateway has a VM take the gateway address of a network with local names, without an announcement.
func guestGateway(s *site, l layout) {
	for _, c := range []struct {
		grant    vmOption
		standsIn bool
	}{
		{allowed(firstSubnet + ".1/32"), false},
		{allowed(firstSubnet + ".0/24"), true},
		{withoutIPAddress, true},
	} {
		n := s.addNetwork("red", l, firstSubnet, withNames())
		web, gateway := s.addVM("web", n, w1, 11, named("web")), s.addVM("gateway", n, w2, 12, c.grant)
		s.settle()
		if c.standsIn { // a VM that only might be the gateway takes no names away
			s.expectName(web, "web.internal", dns.TypeA, web.ip.String())
			s.ip(web, "neighbour", "flush", "all")
		}
		s.addAddress(gateway, n.address(1))
		s.expectConnection(web, n.address(1), gateway, web.ip)
		s.expectName(web, "web.internal", dns.TypeA, web.ip.String())

		// A guest confirms its entry by unicast, whichever MAC it has there.
		for _, cached := range []string{gateway.mac.String(), "fe:00:00:00:00:02"} {
			if !c.standsIn && cached != gateway.mac.String() {
				continue
			}
			s.ip(web, "neighbour", "replace", n.address(1).String(), "dev", "eth0", "lladdr", cached, "nud", "probe")
			s.eventually("the confirmation of "+cached, func() error {
				entry := s.output(web, "ip", "neighbour", "show", n.address(1).String())
				if !strings.Contains(entry, gateway.mac.String()) || strings.Contains(entry, "PROBE") {
					return fmt.Errorf("the guest has %q", entry)
				}
				return nil
			})
		}
	}
}
