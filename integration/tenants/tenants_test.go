package tenants

import (
	"testing"

	"kvnet/internal/test/testenv"
)

// TestTenants runs each case with each of its layouts. The short suite runs the first layout of
// the cases that are marked short.
func TestTenants(t *testing.T) {
	t.Parallel()
	const short, long = true, false
	type testCase struct {
		name    string
		test    func(*site, layout)
		short   bool
		layouts []layout
	}
	cases := []testCase{
		{"a copied router is separate from the original", copiedRouter, short, []layout{vxlan, vxlanOnBrInt, vlan}},
		{"a router accepts packets only from its networks", routerMACFromOutside, short, []layout{vxlan, vlan}},
		{"a duplicate segment id does not harm the older network", duplicateSegment, short, []layout{vlan, vxlan, vxlanOnBrInt}},
		{"a router MAC changes hands without a leak", routerMACChangesHands, long, []layout{vxlanOnBrInt}},
		{"a segment id changes hands without a leak", segmentChangesHands, long, []layout{vxlanOnBrInt, vlan}},
		{"a duplicate address does not harm the older port", duplicateAddress, long, []layout{vxlan, vlan}},
		{"a second floating IP does not take a VM from the older", secondFloatingIP, short, []layout{vxlanOnBrInt}},

		{"a guest cannot pose as its neighbour", spoofedNeighbour, short, []layout{vlan, flat, vxlan, vxlanOnBrInt}},
		{"a clone in another VLAN is cut off", cloneInAnotherVLAN, short, []layout{vlan}},
		{"a port without a binding works", unboundPort, short, []layout{vlan, flat}},
		{"an unbound VM cannot use or watch a bound port", unboundIntruder, long, []layout{flat, vlan}},

		{"multicast and broadcast follow security groups", multicastAndGroups, short, []layout{vxlan, vlan, flat, vxlanOnBrInt, gre, geneveBrInt}},
		{"multicast reaches 100 receivers on one worker", hundredReceivers, short, []layout{vxlanOnBrInt, vlan}},
		{"keepalived has one master and fails over", keepalivedFailover, short, []layout{vxlan, vlan}},
		{"a virtual MAC follows its last sender", virtualMAC, short, []layout{vxlanOnBrInt, vlan, vxlan}},
		{"two tenants fail over with one virtual MAC", firewallPairs, long, []layout{vxlanOnBrInt, vlan}},

		{"a virtual address follows gratuitous ARP", virtualAddress, short, []layout{vlan, vxlan, vxlanOnBrInt}},
		{"a VM is the gateway of a network with names", guestGateway, short, []layout{vxlanOnBrInt, vxlan}},
		{"a VM routes an allowed prefix", vmAsRouter, short, []layout{vxlan, vxlanOnBrInt, vlan}},
		{"machines inside a VM use its allowed MACs", nestedMachines, short, []layout{vxlanOnBrInt, vlan, vxlan}},
		{"neighbours learn the MAC of a reused address", reusedAddress, long, []layout{vxlan, vxlanOnBrInt, vlan}},

		{"connections end with their port", connectionsOfDeletedPort, short, []layout{vxlan, vlan}},
		{"a remote group ignores members of other tenants", remoteGroupOfTwoTenants, short, []layout{vxlan, vlan}},
		{"a floating IP ignores the VIP of another tenant", floatingIPAndForeignVIP, long, []layout{vxlan, vlan}},

		{"a port without an address gets its lease from the LAN", leaseFromLAN, short, []layout{flat}},
		{"renewing a former address gets a NAK", renewalOfFormerAddress, long, []layout{vxlan, vlan}},
		{"the switch limits DHCP requests", dhcpFlood, long, []layout{vxlan, vlan}},
		{"a tenant runs its own DHCP server", tenantDHCPServer, short, []layout{vxlan, vlan, vxlanOnBrInt}},
		{"a VM cannot answer DHCP in place of kvnet", rogueDHCPServer, long, []layout{vxlan, vlan}},
		{"real clients get the DHCP options of their tenant", dhcpOptions, short, []layout{vxlanOnBrInt, vlan}},
		{"a declined lease is reported", declinedLease, long, []layout{flat}},
		{"a guest boots by PXE", pxeBoot, long, []layout{vxlanOnBrInt, vlan}},
		{"TFTP works for a port without an address", tftpWithoutAddress, short, []layout{vxlanOnBrInt, vlan}},

		{"names resolve within a router, and follow changes", localNames, short, []layout{vxlanOnBrInt, vlan, vxlan}},
		{"names resolve at the site's server and at a guest", namesOfNamedServers, short, []layout{vxlanOnBrInt, vlan}},
		{"names resolve without a router", localNamesWithoutRouter, short, []layout{vxlanOnBrInt, vxlan}},
		{"names resolve without a default route", localNamesWithoutDefaultRoute, short, []layout{vxlanOnBrInt, vlan}},
		{"names resolve over IPv6", localNamesOverIPv6, short, []layout{vxlanOnBrInt, vlan}},
		{"names resolve with dig, glibc and busybox", realResolvers, short, []layout{vxlanOnBrInt}},
		{"names resolve with systemd-resolved", systemdResolved, long, []layout{vxlanOnBrInt}},
		{"names resolve after malformed queries", malformedQueries, long, []layout{vxlanOnBrInt}},
		{"only rules with cluster let a pod reach its VM", clusterIngress, short, []layout{vxlanOnBrInt, vlan}},
		{"TCP works for guests that ignore the MTU", ignoredMTU, short, []layout{vxlanOnBrInt, vlan}},
		{"a pod keeps the ports of a sidecar", sidecarPorts, short, []layout{vxlanOnBrInt}},
		{"a pod forwards its unused loopback ports to its VM", portForward, short, []layout{vxlanOnBrInt, vlan}},
		{"a pod forwards the fragments of a response", fragmentedResponses, short, []layout{vxlanOnBrInt, vlan}},
		{"a pod in a user namespace reaches its VM", clusterIngressInUserNamespace, short, []layout{vxlanOnBrInt}},

		{"a tunnel network needs no bridge", networkWithoutBridge, long, []layout{vxlanOnBrInt, geneveBrInt}},
		{"both bridge layouts share a network", mixedBridges, short, []layout{vxlan, gre}},
		{"the CNI plugin needs no bridge and no tag", pluginPort, short, []layout{vlan, vxlanOnBrInt, vxlan, flat}},
	}
	testenv.Split(cases, func() *site { return newSite(t) }, func(s *site, c testCase) {
		s.run(c.name, c.short, func(s *site) {
			for i, l := range drawn(s, c.layouts) {
				s.run(l.String(), i == 0, func(s *site) { c.test(s, l) })
			}
		})
	})
}
