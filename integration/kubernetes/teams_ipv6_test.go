package kubernetes

import "testing"

func TestTheKindsOfTeamsWithIPv6(t *testing.T) {
	w := newWorld(t)
	w.installTeamKinds()
	w.sh(`kubectl apply -f ../../deploy/examples/provider-network.yaml
		kubectl patch providernetwork outside --type=merge -p '{"spec":{"cidr6":"2001:db8::/64","routedPrefixes":["2001:db8:100::/48"]}}'
		` + dev + "apply -f ../../deploy/examples/team-ipv6.yaml")
	w.prints(dev+"get knet shop -o wide", "2001:db8:100::/64")
	w.prints(dev+"get krouter shop -o jsonpath='{.status.nextHop6} {.status.upstreamRoutes[0].destination}'", "2001:db8::1 2001:db8:100::/64")
	w.prints(dev+"get service shop -o jsonpath='{.status.loadBalancer.ingress[*].ip}'", "203.0.113.", " 2001:db8:100::a1e:")

	for _, c := range []struct{ kind, spec, want string }{
		{"Network", `cidr: 10.1.0.0/24, cidr6: auto, ipv6Mode: SLAAC, dnsServers: ["fd00::53", 10.1.0.53]`, ""},
		{"Network", `cidr: 10.1.0.0/24, cidr6: "fd00::/48"`, "IPv6 prefix of 64 bits"},
		{"Network", `cidr: 10.1.0.0/24, cidr6: auto, cidr6From: outside`, "excludes cidr6"},
		{"Network", `cidr: 10.1.0.0/24, dnsServers: [dns]`, "must be an IP address"},
		{"Router", `networks: [shop], routes: [{destination: "fd09::/48", nextHop: "fd00::9"}]`, ""},
		{"Router", `networks: [shop], routeExternal6: true`, "needs external"},
		{"SecurityGroup", `vmSelector: {}, ingress: [{cidr: "fd00::/8"}]`, ""},
	} {
		w.refuses(dev+"create --dry-run=server -f -", "---\n{apiVersion: kvnet.io/v1alpha1, kind: "+c.kind+", metadata: {name: x}, spec: {"+c.spec+"}}", c.want)
	}
}
