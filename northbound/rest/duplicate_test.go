package rest

import (
	"fmt"
	"strings"
	"testing"
)

// tenantBody is a tunnel network with the prefix 10.0.0.0/24.
func tenantBody(id string) string {
	return strings.Replace(with(networkBody(id), `"segmentId":"5"`), "FLAT", "VXLAN", 1)
}

// vmBody is a port of network n with the group g. host is the last byte of its address and of its MAC.
func vmBody(name string, host int) string {
	return fmt.Sprintf(`{"vmName":%q,"networkId":"n","macAddress":"02:00:00:00:00:%02d","ipAddress":"10.0.0.%[2]d","securityGroups":["g"]}`, name, host)
}

func balancerBody(name, vip, members string) string {
	return fmt.Sprintf(`{"name":%q,"networkId":"n","vip":%q,"members":[%s],"rules":[{"protocol":"TCP","portRangeMin":80,"portRangeMax":80}]}`, name, vip, members)
}

const emptyGroup = `{"id":"g","name":"g"}`

func TestTwoObjectsWithOneDNSNameAreBothNamed(t *testing.T) {
	t.Parallel()
	newLab(t).expectWarnings(t,
		write{"POST", "/security-group", with(emptyGroup, `"rules":[{"id":"r","securityGroupId":"g","direction":"ingress"}]`), ""},
		write{"POST", "/network", with(tenantBody("n"), `"dnsDomain":"internal"`), ""},
		write{"POST", "/port", vmBody("web.prod", 11), ""},
		write{"POST", "/port", vmBody("web.prod", 12), ""},
		write{"POST", "/port", vmBody("WEB.test", 13), "web.internal is also that of VM web.prod"},
		write{"POST", "/port", vmBody("db", 14), ""},
		write{"POST", "/loadbalancer", balancerBody("db", "10.0.0.4", `"10.0.0.14"`), ""},
		write{"PUT", "/loadbalancer/db", balancerBody("db", "10.0.0.4", `"10.0.0.14","10.0.0.11"`), "db.internal leads to VM db instead of the vip"},
		write{"POST", "/loadbalancer", balancerBody("shop", "10.0.0.5", `"10.0.0.11"`), ""},
		write{"POST", "/port", vmBody("shop", 15), "shop.internal now leads to this VM instead of load balancer shop"},
		write{"PUT", "/network/n", tenantBody("n"), "dnsDomain was internal and is now removed"},
		write{"POST", "/port", vmBody("shop.test", 16), ""},
	)
}

func TestTwoFloatingIPsOfOneAddressAreBothNamed(t *testing.T) {
	t.Parallel()
	floating := func(id string, address, fixed int) string {
		return fmt.Sprintf(`{"id":%q,"routerName":"r","networkName":"out","floatingIp":"172.16.0.%d","vmName":"vm%d","fixedIp":"10.0.0.%[3]d"}`, id, address, fixed)
	}
	newLab(t, storingConflicts).expectWarnings(t,
		write{"POST", "/security-group", emptyGroup, ""},
		write{"POST", "/network", tenantBody("n"), ""},
		write{"POST", "/network", networkWithPrefix("out", "172.16.0"), ""},
		write{"POST", "/router", `{"name":"r","mac":"02:00:00:00:01:01","internal":["n"],"external":{"ip":"172.16.0.3","network":"out"}}`, ""},
		write{"POST", "/port", vmBody("vm11", 11), ""},
		write{"POST", "/port", vmBody("vm12", 12), ""},
		write{"POST", "/floating-ip", floating("m", 5, 11), ""},
		write{"PUT", "/floating-ip/m", floating("m", 5, 11), ""},
		write{"POST", "/floating-ip", floating("z", 6, 11), "has floating IP m (172.16.0.5), which is older"},
		write{"PUT", "/floating-ip/z", floating("z", 6, 12), ""},
		write{"POST", "/floating-ip", floating("a", 7, 11), "has floating IP m (172.16.0.5), which is older"},
		write{"PUT", "/floating-ip/m", floating("m", 5, 12), "floating IP z (172.16.0.6) has no effect now"},
	)
}

func TestAWriteThatDropsDHCPOrThePhysicalNetworkWarns(t *testing.T) {
	t.Parallel()
	network := networkBody("n")
	newLab(t).expectWarnings(t,
		write{"POST", "/network", with(network, `"dhcp":false`), ""},
		write{"PUT", "/network/n", network, "dhcp was false and is now removed"},
		write{"PUT", "/network/n", with(network, `"dhcp":false`), ""},
		write{"PUT", "/network/n", with(network, `"dhcp":true`), ""},
		write{"PUT", "/network/n", network, ""},
		write{"PUT", "/network/n", with(network, `"physicalNetwork":"b"`), "no node has b"},
		write{"PUT", "/network/n", network, "physicalNetwork was b and is now removed"},
	)
}
