package rest

import (
	"fmt"
	"testing"
)

func TestRulesThatDoNotAllowWhatTheySeemToAreNamed(t *testing.T) {
	t.Parallel()
	rule := func(fields, want string) write {
		return write{"PUT", "/security-group/g", `{"id":"g","name":"g","rules":[{"id":"r","direction":"ingress",` + fields + `}]}`, want}
	}
	const own = `"securityGroupId":"g",`
	newLab(t).expectWarnings(t,
		write{"POST", "/security-group", emptyGroup, ""},
		rule(`"securityGroupId":"web"`, "securityGroupId web has no effect, and the rule allows every address"),
		rule(`"securityGroupId":"web","remoteIpPrefix":"0.0.0.0/0"`, ""),
		rule(own+`"remoteIpPrefix":"0.0.0.0/32"`, "rules[0].remoteIpPrefix 0.0.0.0/32 matches no host: write 0.0.0.0/0"),
		rule(own+`"remoteIpPrefix":"0.0.0.0/32","protocol":"UDP","portRangeMin":67,"portRangeMax":67`, ""),
		rule(own+`"protocol":"ICMP","portRangeMin":8,"portRangeMax":8`, "type 8 has no code 8"),
		rule(own+`"protocol":"ICMP","portRangeMin":0,"portRangeMax":255`, "type 0 has no code 255"),
		rule(own+`"protocol":"ICMP","portRangeMin":8,"portRangeMax":0`, ""),
		rule(own+`"protocol":"ICMP","portRangeMin":3,"portRangeMax":3`, ""),
		rule(own+`"cluster":true`, ""),
		write{"POST", "/network", tenantBody("n"), ""},
		write{"POST", "/port", vmBody("a", 11), "the rules with cluster of security group g have no effect: network n needs clusterIngress"},
		write{"POST", "/network", with(networkWithPrefix("other", "172.17.0"), `"clusterIngress":true`), ""},
		write{"POST", "/port", vmBody("b", 12), ""},
	)
}

func TestAddressesInTheWrongPlaceAreNamed(t *testing.T) {
	t.Parallel()
	router := func(ip, peer, more, want string) write {
		body := fmt.Sprintf(`{"name":"r","mac":"02:00:00:00:01:01","internal":["n"],"external":{"ip":%q,"network":"out"},"peerRouter":{"ip":%q}%s}`, ip, peer, more)
		return write{"PUT", "/router/r", body, want}
	}
	floating := func(network, ip, want string) write {
		return write{"POST", "/floating-ip", fmt.Sprintf(`{"id":%q,"routerName":"r","networkName":%q,"floatingIp":%[1]q}`, ip, network), want}
	}
	lb := balancerBody("l", "10.0.0.4", `"10.0.0.11"`)
	newLab(t, storingConflicts).expectWarnings(t,
		write{"POST", "/network", tenantBody("n"), ""},
		write{"POST", "/network", networkWithPrefix("out", "172.16.0"), ""},
		write{"POST", "/network", networkWithPrefix("other", "172.17.0"), ""},
		write{"POST", "/router", `{"name":"r","mac":"02:00:00:00:01:01"}`, ""},
		router("172.16.0.9", "172.16.0.9", "", "is also peerRouter.ip"),
		router("172.16.0.1", "172.16.0.9", "", "is the gateway of network out"),
		router("172.61.0.3", "172.16.0.1", "", "is outside of network out"),
		router("172.16.0.3", "192.0.2.1", "", ""), // some providers have such a next hop
		router("172.16.0.3", "172.16.0.1", `,"routes":[{"destination":"0.0.0.0/32","nexthop":"10.0.0.5"}]`, "routes[0].destination 0.0.0.0/32 matches no host"),
		floating("other", "172.17.0.5", "belongs to network other, but router r has the external network out"),
		floating("out", "10.0.0.6", "belongs to network n"),
		floating("n", "172.16.0.5", ""), // ONOS ignores networkName
		floating("out", "198.51.100.5", ""),
		write{"POST", "/loadbalancer", balancerBody("l", "10.0.0.4", `"172.17.0.6"`), "members: 172.17.0.6 is outside of network n"},
		write{"PUT", "/loadbalancer/l", with(lb, `"sourceRanges":["192.0.2.0/24","0.0.0.0/0"]`), "192.0.2.0/24 restricts nothing beside 0.0.0.0/0"},
		write{"PUT", "/loadbalancer/l", with(lb, `"sourceRanges":["0.0.0.0/0"]`), ""},
	)
}

func TestValuesOfANetworkThatCannotWorkAreNamed(t *testing.T) {
	t.Parallel()
	tenant := func(fields, want string) write {
		return write{"PUT", "/network/n", with(tenantBody("n"), fields), want}
	}
	nested := func(mac, want string) write {
		return write{"PUT", "/port/02:00:00:00:00:11", with(vmBody("a", 11), `"allowedAddresses":["10.0.0.50/32"],"allowedMacs":["`+mac+`"]`), want}
	}
	newLab(t).expectWarnings(t,
		write{"POST", "/network", tenantBody("n"), ""},
		tenant(`"dnsDomain":"off"`, "dnsDomain off is read as a domain"),
		tenant(`"dnsDomain":"Dev"`, "hides the internet's names, such as example.dev"),
		tenant(`"dnsDomain":"vm.localhost"`, "ends in localhost"),
		tenant(`"dnsDomain":"dev.example.com"`, ""),
		tenant(`"dnses":["127.0.0.53"]`, "the DNS server 127.0.0.53 is no other machine"),
		tenant(`"dnses":["0.0.0.0"]`, "the DNS server 0.0.0.0 is no other machine"),
		tenant(`"dnses":["10.0.0.1"]`, ""), // a VM may be the gateway
		write{"POST", "/router", `{"name":"r","mac":"02:00:00:00:01:01","internal":["n"]}`, "this affects network n: the DNS server 10.0.0.1"},
		tenant(`"dnses":["10.0.0.1"]`, "the DNS server 10.0.0.1 is the address of the network's router"),
		tenant(`"dnses":["10.0.0.1"],"dnsDomain":"internal"`, "which resolves only local names"),
		tenant(`"dnses":["fd00::1"],"cidr6":"fd00::/64"`, "the DNS server fd00::1 is the address of the network's router"),
		tenant(`"dhcpOptions":{"ntpServers":["10.0.0.1"]}`, "which is no time server"),
		tenant(`"dhcpOptions":{"bootServer":"10.0.0.1","bootFile":"a"}`, "which serves no files"),
		tenant(`"hostRoutes":[{"destination":"0.0.0.0/32","nexthop":"10.0.0.5"}]`, "hostRoutes[0].destination 0.0.0.0/32 matches no host"),
		tenant(`"grantedMacs":[{"start":"02:aa:00:00:00:00","end":"02:aa:00:00:00:ff"}]`, ""),
		write{"POST", "/security-group", emptyGroup, ""},
		write{"POST", "/port", with(vmBody("a", 11), `"allowedAddresses":["0.0.0.0/32"]`), "allowedAddresses[0] 0.0.0.0/32 matches no host"},
		nested("02:aa:00:00:00:01", ""),
		nested("02:bb:00:00:00:01", "is allowed although it is outside the grantedMacs"),
		write{"POST", "/network", with(networkBody("a"), `"routedPrefixes":["0.0.0.0/32"]`), "routedPrefixes[0] 0.0.0.0/32 matches no host"},
		write{"POST", "/network", with(networkBody("b"), `"blockedPrefixes":["0.0.0.0/0"],"allowedPrefixes":["0.0.0.0/32"]`), "allowedPrefixes 0.0.0.0/32 allows nothing"},
	)
}
