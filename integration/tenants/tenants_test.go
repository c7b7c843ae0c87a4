package tenants

import (
	"testing"

	"kvnet/integration/internal/testsite"
	"kvnet/internal/testenv"
)

// TestTenants runs each case with each of its layouts. The short suite runs the first layout of
// the cases that are marked short.
func TestTenants(t *testing.T) {
	t.Parallel()
	const short, long = true, false
	type testCase struct {
		name    string
		test    func(*site, testsite.Layout)
		short   bool
		layouts []testsite.Layout
	}
	cases := []testCase{
		{"a copied router is separate from the original", copiedRouter, short, []testsite.Layout{testsite.VXLAN, testsite.VXLANOnBrInt, testsite.VLAN}},
		{"a router accepts packets only from its networks", routerMACFromOutside, short, []testsite.Layout{testsite.VXLAN, testsite.VLAN}},
		{"a duplicate segment id does not harm the older network", duplicateSegment, short, []testsite.Layout{testsite.VLAN, testsite.VXLAN, testsite.VXLANOnBrInt}},
		{"a router MAC changes hands without a leak", routerMACChangesHands, long, []testsite.Layout{testsite.VXLANOnBrInt}},
		{"a segment id changes hands without a leak", segmentChangesHands, long, []testsite.Layout{testsite.VXLANOnBrInt, testsite.VLAN}},
		{"a duplicate address does not harm the older port", duplicateAddress, long, []testsite.Layout{testsite.VXLAN, testsite.VLAN}},
		{"a second floating IP does not take a VM from the older", secondFloatingIP, short, []testsite.Layout{testsite.VXLANOnBrInt}},

		{"a guest cannot pose as its neighbour", spoofedNeighbour, short, []testsite.Layout{testsite.VLAN, testsite.Flat, testsite.VXLAN, testsite.VXLANOnBrInt}},
		{"a clone in another VLAN is cut off", cloneInAnotherVLAN, short, []testsite.Layout{testsite.VLAN}},
		{"a port without a binding works", unboundPort, short, []testsite.Layout{testsite.VLAN, testsite.Flat}},
		{"an unbound VM cannot use or watch a bound port", unboundIntruder, long, []testsite.Layout{testsite.Flat, testsite.VLAN}},

		{"multicast and broadcast follow security groups", multicastAndGroups, short, []testsite.Layout{testsite.VXLAN, testsite.VLAN, testsite.Flat, testsite.VXLANOnBrInt, testsite.GRE, testsite.GeneveOnBrInt}},
		{"multicast reaches 100 receivers on one worker", hundredReceivers, short, []testsite.Layout{testsite.VXLANOnBrInt, testsite.VLAN}},
		{"keepalived has one master and fails over", keepalivedFailover, short, []testsite.Layout{testsite.VXLAN, testsite.VLAN}},
		{"a virtual MAC follows its last sender", virtualMAC, short, []testsite.Layout{testsite.VXLANOnBrInt, testsite.VLAN, testsite.VXLAN}},
		{"two tenants fail over with one virtual MAC", firewallPairs, long, []testsite.Layout{testsite.VXLANOnBrInt, testsite.VLAN}},

		{"a virtual address follows gratuitous ARP", virtualAddress, short, []testsite.Layout{testsite.VLAN, testsite.VXLAN, testsite.VXLANOnBrInt}},
		{"a VM is the gateway of a network with names", guestGateway, short, []testsite.Layout{testsite.VXLANOnBrInt, testsite.VXLAN}},
		{"a VM routes an allowed prefix", vmAsRouter, short, []testsite.Layout{testsite.VXLAN, testsite.VXLANOnBrInt, testsite.VLAN}},
		{"machines inside a VM use its allowed MACs", nestedMachines, short, []testsite.Layout{testsite.VXLANOnBrInt, testsite.VLAN, testsite.VXLAN}},
		{"neighbours learn the MAC of a reused address", reusedAddress, long, []testsite.Layout{testsite.VXLAN, testsite.VXLANOnBrInt, testsite.VLAN}},

		{"connections end with their port", connectionsOfDeletedPort, short, []testsite.Layout{testsite.VXLAN, testsite.VLAN}},
		{"a remote group ignores members of other tenants", remoteGroupOfTwoTenants, short, []testsite.Layout{testsite.VXLAN, testsite.VLAN}},
		{"a floating IP ignores the VIP of another tenant", floatingIPAndForeignVIP, long, []testsite.Layout{testsite.VXLAN, testsite.VLAN}},

		{"a port without an address gets its lease from the LAN", leaseFromLAN, short, []testsite.Layout{testsite.Flat}},
		{"renewing a former address gets a NAK", renewalOfFormerAddress, long, []testsite.Layout{testsite.VXLAN, testsite.VLAN}},
		{"the switch limits DHCP requests", dhcpFlood, long, []testsite.Layout{testsite.VXLAN, testsite.VLAN}},
		{"a tenant runs its own DHCP server", tenantDHCPServer, short, []testsite.Layout{testsite.VXLAN, testsite.VLAN, testsite.VXLANOnBrInt}},
		{"a VM cannot answer DHCP in place of kvnet", rogueDHCPServer, long, []testsite.Layout{testsite.VXLAN, testsite.VLAN}},
		{"real clients get the DHCP options of their tenant", dhcpOptions, short, []testsite.Layout{testsite.VXLANOnBrInt, testsite.VLAN}},
		{"a declined lease is reported", declinedLease, long, []testsite.Layout{testsite.Flat}},
		{"a guest boots by PXE", pxeBoot, long, []testsite.Layout{testsite.VXLANOnBrInt, testsite.VLAN}},
		{"TFTP works for a port without an address", tftpWithoutAddress, short, []testsite.Layout{testsite.VXLANOnBrInt, testsite.VLAN}},

		{"names resolve within a router, and follow changes", localNames, short, []testsite.Layout{testsite.VXLANOnBrInt, testsite.VLAN, testsite.VXLAN}},
		{"names resolve at the site's server and at a guest", namesOfNamedServers, short, []testsite.Layout{testsite.VXLANOnBrInt, testsite.VLAN}},
		{"names resolve without a router", localNamesWithoutRouter, short, []testsite.Layout{testsite.VXLANOnBrInt, testsite.VXLAN}},
		{"names resolve without a default route", localNamesWithoutDefaultRoute, short, []testsite.Layout{testsite.VXLANOnBrInt, testsite.VLAN}},
		{"names resolve over IPv6", localNamesOverIPv6, short, []testsite.Layout{testsite.VXLANOnBrInt, testsite.VLAN}},
		{"names resolve with dig, glibc and busybox", realResolvers, short, []testsite.Layout{testsite.VXLANOnBrInt}},
		{"names resolve with systemd-resolved", systemdResolved, long, []testsite.Layout{testsite.VXLANOnBrInt}},
		{"names resolve after malformed queries", malformedQueries, long, []testsite.Layout{testsite.VXLANOnBrInt}},
		{"only rules with cluster let a pod reach its VM", clusterIngress, short, []testsite.Layout{testsite.VXLANOnBrInt, testsite.VLAN}},
		{"TCP works for guests that ignore the MTU", ignoredMTU, short, []testsite.Layout{testsite.VXLANOnBrInt, testsite.VLAN}},
		{"a pod keeps the ports of a sidecar", sidecarPorts, short, []testsite.Layout{testsite.VXLANOnBrInt}},
		{"a pod forwards its unused loopback ports to its VM", portForward, short, []testsite.Layout{testsite.VXLANOnBrInt, testsite.VLAN}},
		{"a pod forwards the fragments of a response", fragmentedResponses, short, []testsite.Layout{testsite.VXLANOnBrInt, testsite.VLAN}},
		{"a pod in a user namespace reaches its VM", clusterIngressInUserNamespace, short, []testsite.Layout{testsite.VXLANOnBrInt}},

		{"a tunnel network needs no bridge", networkWithoutBridge, long, []testsite.Layout{testsite.VXLANOnBrInt, testsite.GeneveOnBrInt}},
		{"both bridge layouts share a network", mixedBridges, short, []testsite.Layout{testsite.VXLAN, testsite.GRE}},
		{"the CNI plugin needs no bridge and no tag", pluginPort, short, []testsite.Layout{testsite.VLAN, testsite.VXLANOnBrInt, testsite.VXLAN, testsite.Flat}},
	}
	testenv.Split(cases, func() *site { return newSite(t) }, func(s *site, c testCase) {
		s.run(c.name, c.short, func(s *site) {
			for i, l := range c.layouts {
				s.run(l.String(), i == 0, func(s *site) { c.test(s, l) })
			}
		})
	})
}
