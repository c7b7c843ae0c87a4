package lint

import (
	"fmt"
	"net/netip"

	"kvnet/internal/fieldtext"
	"kvnet/model"
)

// emptyPrefixes warns of 0.0.0.0/32 and ::/128, which people write for "any" and which match no host.
func emptyPrefixes(o model.Object) (out Findings) {
	check := func(field string, i int, p netip.Prefix) {
		if isNoHost(p) {
			out = append(out, Finding{Text: NoHost(fmt.Sprintf(field, i), p)})
		}
	}
	switch x := o.(type) {
	case *model.Network:
		for i, p := range x.RoutedPrefixes {
			check("routedPrefixes[%d]", i, p)
		}
		for i, r := range x.HostRoutes {
			check("hostRoutes[%d].destination", i, r.Destination)
		}
	case *model.Port:
		for i, p := range x.AllowedAddresses {
			check("allowedAddresses[%d]", i, p)
		}
	case *model.Router:
		for i, r := range x.Routes {
			check("routes[%d].destination", i, r.Destination)
		}
	case *model.FirewallPolicy:
		for i := range x.Rules {
			check("rules[%d].remoteIpPrefix", i, x.Rules[i].RemoteIPPrefix)
		}
	case *model.SecurityGroup:
		for i := range x.Rules {
			if r := &x.Rules[i]; HasNoPeer(r) {
				check("rules[%d].remoteIpPrefix", i, r.RemoteIPPrefix)
			}
		}
	}
	return out
}

// NoHost is the warning for a field whose prefix has only the unspecified address.
func NoHost(field string, p netip.Prefix) fieldtext.Text {
	return fieldtext.New("{%s} %s matches no host: write %s/0 for all addresses", field, p, p.Addr())
}

// HasNoPeer reports whether the prefix of a rule has only the unspecified address. DHCP clients send from that, so
// an ingress rule for UDP may mean it.
func HasNoPeer(r *model.SecurityGroupRule) bool {
	list, _ := r.List()
	protocol, _ := r.ProtocolNumber()
	return isNoHost(list.Prefix) && (list.Egress || protocol != protoUDP)
}
