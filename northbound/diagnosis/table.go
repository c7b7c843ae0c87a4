package diagnosis

import (
	"fmt"
	"slices"
	"strings"

	"kvnet/handlers"
	"kvnet/model"
	"kvnet/model/state"
	"kvnet/northbound/api/lint"
)

// The names of the checks that other packages treat specially.
const (
	ClosedTargetPort     = "ClosedTargetPort"
	ConnectionsNotCopied = "ConnectionsNotCopied"
	MTUExceedsUnderlay   = "MTUExceedsUnderlay"
	NoUplink             = "NoUplink"
	MemberFails          = "MemberFails"
	NoWayOut             = "NoWayOut"
	PeeringWaiting       = "PeeringWaiting"
	WorkerDown           = "WorkerDown"
)

// Checks has every check.
var Checks = slices.Concat(lint.Checks, stateChecks, kubernetesChecks)

// awaited is lint.For for findings about a field that rules may wait for too. kvnet check then reports only the wait.
func awaited[T model.Object](field string, run func(state.Snapshot, T) lint.Findings) lint.Func {
	return lint.For(func(db state.Snapshot, o T) lint.Findings {
		if found := run(db, o); found != nil {
			return found.CausedBy(model.RefOf(o), field)
		}
		return nil
	})
}

var stateChecks = lint.Table{
	// Networks
	{
		Name: "SegmentInUse", Severity: lint.Degraded, Field: "segmentId", Run: lint.Join(awaited("segmentId", segmentWarnings), onCarriers(vlanConflict)), ForPlain: true,
		Summary: "An older network has the segment id or VLAN id.",
		Example: "network/db {cidr: 10.2.0.0/24}",
	},
	{
		Name: NoUplink, Severity: lint.Degraded, Field: "physicalNetwork", Run: lint.Join(lint.For(networkWithoutUplink), lint.For(gatewayUplinkWarnings), lint.For(workerWithoutUplink)),
		Summary: "A node that needs a physical network does not have it.",
		Example: "network/out {physicalNetwork: wan}",
	},
	{
		Name: "AmbiguousUplink", Severity: lint.Degraded, Field: "physicalNetwork", Run: onCarriers(ambiguousUplink),
		Summary:         "Several uplinks fit a network.",
		Example:         "node/w1 {phyIntfs: [{network: lan, intf: eth1}, {network: wan, intf: eth2}]}; network/db {type: VLAN}",
		NotInKubernetes: "a ProviderNetwork must name its physical network",
	},
	{
		Name: "FloatingPoolOverlap", Severity: lint.Degraded, Field: "floatingPool", Run: lint.For(floatingPoolOverlaps),
		Summary: "Another network has addresses of the floating pool.",
		Example: "network/db {physicalNetwork: lan, cidr: 198.18.0.0/24}; network/out {floatingPool: 198.18.0.0/28}",
	},
	{
		Name: "NotExternal", Severity: lint.Degraded, Field: "blockedPrefixes", Run: lint.For(idleExternalFields),
		Summary:         "A field is for external networks, and no router uses this one so.",
		Example:         "network/app {physicalNetwork: lan, blockedPrefixes: [10.9.0.0/16]}",
		NotInKubernetes: lint.Refused,
	},
	{
		Name: "RouterAsServer", Severity: lint.Degraded, Field: "dnses", Run: lint.For(routerAsServer),
		Summary: "A DNS, time or boot server is the address of kvnet's router.",
		Example: "network/app {dnses: [10.1.0.1], dnsDomain: ''}",
	},
	{
		Name: "OnlyLocalNames", Severity: lint.Advisory, Field: "dnses", Run: lint.For(onlyLocalNames),
		Summary: "A DNS server is the address of kvnet's router, where only the VMs' names resolve.",
		Example: "network/app {dnses: [10.1.0.1]}",
	},
	{
		Name: MTUExceedsUnderlay, Severity: lint.Degraded, Field: "mtu", Run: lint.For(exceedsUnderlay), ForPlain: true, HasOwnFinding: true,
		Summary: "The network between the nodes does not carry the MTU.",
		Example: "network/app {mtu: 9000}",
	},

	// Nodes
	{
		Name: "TooManyUplinks", Severity: lint.Degraded, Field: "phyIntfs", Run: lint.For(unusedUplinks),
		Summary:         "A worker has more physical networks than it can use.",
		Example:         "node/w1 {phyIntfs: [" + exampleUplinks(handlers.MaxUplinks+1) + "]}",
		NotInKubernetes: "no team writes a Node, which gets the event",
	},
	{
		Name: "UnusableUplink", Severity: lint.OnWrite, Field: "phyIntfs", Run: lint.For(unusableUplinks),
		Summary:         "An uplink cannot be connected as it is written.",
		Example:         "node/w1 {phyIntfs: [{network: lan, intf: eth1}, {network: dmz, intf: eth1}]}",
		NotInKubernetes: lint.NoWriter,
	},
	{
		Name: "UplinkConflict", Severity: lint.OnWrite, Field: "phyIntfs", Run: lint.For(networksOnNode),
		Summary:         "A node's uplinks are ambiguous for a network, or join two networks.",
		Example:         "network/db {type: VLAN}; node/w1 {phyIntfs: [{network: lan, intf: eth1}, {network: wan, intf: eth2}]}",
		NotInKubernetes: lint.NoWriter,
	},
	{
		Name: "WrongTunnelFamily", Severity: lint.Degraded, Field: "dataIp", Run: awaited("dataIp", wrongTunnelFamily),
		Summary:         "A node's dataIp is not of the tunnels' address family.",
		Example:         "node/w1 {dataIp: '2001:db8::1'}",
		NotInKubernetes: "no team writes a Node, which gets the event",
	},
	{
		Name: "SharedNodeAddress", Severity: lint.Blocking, Field: "dataIp", Run: lint.For(sharedNodeAddress),
		Summary:         "Two nodes have one address.",
		Example:         "node/w2 {integrationBridge: null}",
		NotInKubernetes: "no team writes a Node, which gets the event",
	},

	// Security groups
	{
		Name: "SecurityGroupsOff", Severity: lint.Blocking, Field: "rules", Run: lint.Join(lint.For(unenforcedGroup), lint.For(unenforcedPolicy)),
		Summary: "The servers do not enforce security groups, and so no firewall policies either.",
		Example: "security-group/ssh {}",
	},
	{
		Name: "NeedsSecurityGroups", Severity: lint.Degraded, Field: "clusterIngress", Run: needsGroups,
		Summary: "A field has no effect while security groups are not enforced.",
		Example: "network/app {clusterIngress: true}",
	},
	{
		Name: "IdleIPv6Rule", Severity: lint.Advisory, Field: "rules", Run: lint.For(idleIPv6Rules),
		Summary: "A group has IPv6 rules, and none of its VMs has IPv6.",
		Example: "security-group/web {rules: [{direction: ingress, etherType: IPv6}]}",
	},

	// Firewall policies
	{
		Name: "MissingPolicyTarget", Severity: lint.Advisory, Field: "networks", Run: lint.For(idleSelectors),
		Summary:         "A firewall policy selects a network or port that does not exist, or an external network without VMs.",
		Example:         "firewall-policy/p {priority: 1, action: Deny, networks: [db], rules: [{direction: egress}]}",
		NotInKubernetes: lint.NoSuchField,
	},
	{
		Name: "ShadowedRule", Severity: lint.Advisory, Field: "rules[0]", Run: lint.For(shadowedRules),
		Summary: "An earlier firewall policy with another action matches all that a rule does.",
		Example: "firewall-policy/all {priority: 1, action: Allow, rules: [{direction: egress}]}; " +
			"firewall-policy/p {priority: 2, action: Deny, rules: [{direction: egress, protocol: TCP, portRangeMin: 25}]}",
	},
	{
		Name: "DenyOfOwnNetwork", Severity: lint.Advisory, Field: "rules[0].remoteIpPrefix", Run: lint.For(denyOfOwnNetwork),
		Summary: fmt.Sprintf("A Deny of more than %d prefixes has one that covers a network of its own VMs.", maxHandwrittenPrefixes),
		Example: "firewall-policy/p {priority: 1, action: Deny, rules: [{direction: ingress, remoteIpPrefix: 10.0.0.0/8}" +
			strings.Repeat(", {direction: ingress, remoteIpPrefix: 192.0.2.0/24}", maxHandwrittenPrefixes) + "]}",
	},
	{
		Name: "DenyWithoutPortSecurity", Severity: lint.Degraded, Field: "action", Run: lint.For(denyWithoutPortSecurity),
		Summary: "Port security is off, or VMs without a port are open, so a VM can get past a Deny.",
		Example: "firewall-policy/p {priority: 1, action: Deny, rules: [{direction: egress}]}",
	},
	{
		Name: "SCTPPortsInUserspace", Severity: lint.Degraded, Field: "rules[0].portRangeMin", Run: lint.For(sctpPortsInUserspace),
		Summary: "A firewall policy names SCTP ports, which a node's datapath cannot tell apart.",
		Example: "firewall-policy/p {priority: 1, action: Deny, rules: [{direction: egress, protocol: SCTP, portRangeMin: 3868}]}",
	},
	{
		Name: "AsymmetricPathsEnd", Severity: lint.OnWrite, Field: "action", Run: lint.For(asymmetricPathsEnd),
		Summary: "A Deny selects VMs that could use asymmetric paths without it.",
		Example: "security-group/web {rules: [{direction: ingress}, {direction: egress}]}; " +
			"firewall-policy/p {priority: 1, action: Deny, rules: [{direction: egress, protocol: GRE}]}",
		NotInKubernetes: "kubectl gets no response from kvnet, and an event would show the VMs of all teams",
	},

	// Ports
	{
		Name: "ClosedPort", Severity: lint.Degraded, Field: "securityGroups", Run: awaited("securityGroups", closedPort),
		Summary: "A port has no security group, and so no traffic.",
		Example: "port/web {securityGroups: null}",
	},
	{
		Name: "PortSecurityMismatch", Severity: lint.Advisory, Field: "ipAddress", Run: lint.For(sourceWarnings),
		Summary:         "Port security is off, or does not admit the port's address.",
		Example:         "port/web {ipAddress: '2001:db8::1'}",
		NotInKubernetes: "an IPv6 address is refused there, and teams do not decide on port security",
	},
	{
		Name: "IdleAllowedMAC", Severity: lint.Degraded, Field: "allowedMacs", Run: lint.For(idleAllowedMACs),
		Summary:         "An allowed MAC is taken, or is no longer granted.",
		Example:         "port/web {allowedMacs: ['02:aa:00:00:00:01']}; network/app {physicalNetwork: lan, grantedMacs: ['02:bb:00:00:00:01']}; port/web {ipAddress: 10.1.0.11}",
		NotInKubernetes: lint.Refused,
	},
	{
		Name: "MACsWithoutAddresses", Severity: lint.Advisory, Field: "allowedMacs", Run: lint.For(macsWithoutAddresses),
		Summary: "A port allows other MACs, but no addresses for them.",
		Example: "port/web {allowedMacs: ['02:aa:00:00:00:01']}",
	},
	{
		Name: "UngrantedMAC", Severity: lint.Advisory, Field: "allowedMacs", Run: lint.For(ungrantedMACs),
		Summary:         "A MAC is allowed although the network's grant does not include it.",
		Example:         "network/app {grantedMacs: ['02:bb:00:00:00:01']}; port/web {allowedMacs: ['02:aa:00:00:00:01']}",
		NotInKubernetes: "a team's Network has no grantedMacs",
	},
	{
		Name: "NoAddress", Severity: lint.Advisory, Field: "ipAddress", Run: lint.For(addresslessPort),
		Summary:         "A port gets no address from kvnet, and may use any free one.",
		Example:         "port/web {ipAddress: null}",
		NotInKubernetes: "a VM gets an address unless its network leaves that to another server",
	},
	{
		Name: "DeclinedAddress", Severity: lint.Degraded, Field: "ipAddress", Run: awaited("ipAddress", declinedLease),
		Summary: "The guest has declined its address, because another machine uses it.",
		Example: "port/web {vmName: www}",
	},
	{
		Name: ConnectionsNotCopied, Severity: lint.Degraded, Field: "deviceId", Run: lint.For(connectionsNotCopied),
		Summary: "A live migration in the last hour has not copied all of the VM's connections.",
		Example: "port/web {vmName: www}",
	},
	{
		Name: "ReservedAddress", Severity: lint.Degraded, Field: "allowedAddresses", Run: lint.For(addressWarnings),
		Summary:         "A port has an address of a router, its next hop or a load balancer.",
		Example:         "port/web {allowedAddresses: [10.1.0.1/32]}",
		NotInKubernetes: lint.Refused,
	},
	{
		Name: "UnboundPort", Severity: lint.Advisory, Field: "deviceId", Run: awaited("deviceId", unboundPort), Code: model.CodePortUnbound,
		Summary:         "A port is recognised only by its MAC, on all workers.",
		Example:         "port/web {networkId: out, ipAddress: 203.0.113.20, deviceId: null}",
		NotInKubernetes: "a VM's port is bound by its pod",
	},
	{
		Name: "UnknownDevice", Severity: lint.Degraded, Field: "deviceId", Run: lint.For(unknownDevice), ForPlain: true,
		Summary:         "A port names a bridge that no node has.",
		Example:         "port/web {deviceId: 'of:00000000000000ff'}",
		NotInKubernetes: lint.NoSuchField,
	},
	{
		Name: "NeedsClusterIngress", Severity: lint.Advisory, Field: "securityGroups", Run: lint.For(idleClusterRules),
		Summary: "A rule admits the cluster's clients, and the VM's network does not.",
		Example: "security-group/web {rules: [{direction: ingress, cluster: true}]}; port/web {vmName: www}",
	},
	{
		Name: "ClusterIngressInactive", Severity: lint.Degraded, Field: "securityGroups", Run: lint.For(clusterIngressWarnings),
		Summary: "The cluster's clients cannot reach a VM until it restarts, or has an address.",
		Example: "network/app {clusterIngress: true}; security-group/web {rules: [{direction: ingress, cluster: true}]}; port/web {vmName: www}",
	},
	{
		Name: "ClosedToIPv6", Severity: lint.Advisory, Field: "securityGroups", Run: lint.For(closedToIPv6),
		Summary: "A VM has an IPv6 address, and its groups have no IPv6 rule.",
		Example: "network/app {cidr6: 'fd00:1::/64'}; port/web {vmName: www}",
	},

	// Routers
	{
		Name: "MACInUse", Severity: lint.Degraded, Field: "mac", Run: lint.Join(awaited("mac", macWarnings), awaited("macAddress", portWithRouterMAC)), ForPlain: true,
		Summary:         "An older router or port has the MAC.",
		Example:         "router/second {internal: null, external: out}",
		NotInKubernetes: lint.Refused,
	},
	{
		Name: "ExternalAddressInUse", Severity: lint.Degraded, Field: "external.ip", Run: awaited("external.ip", externalAddressWarnings),
		Summary:         "Another router or a floating IP has a router's external address.",
		Example:         "router/second {internal: null, mac: null}",
		NotInKubernetes: lint.Refused,
	},
	{
		Name: "IdleRoute", Severity: lint.Degraded, Field: "routes[0]", Run: lint.For(idleRoutes),
		Summary: "A static route has no usable next hop.",
		Example: "router/edge {routes: [{destination: 10.7.0.0/16, nexthop: 203.0.113.10}]}",
	},
	{
		Name: PeeringWaiting, Severity: lint.Degraded, Field: "peerings[0]", Run: forPeerings(waitingPeering),
		Summary: "The other router of a peering does not exist, has no entry for this one, or has another key.",
		Example: "router/edge {peerings: [{router: hub, key: 4f9c27d1, cidrs: [10.2.0.0/16]}]}",
	},
	{
		Name: "PeeringWithoutPrefixes", Severity: lint.Degraded, Field: "peerings[0]", Run: forPeerings(peeringWithoutPrefixes),
		Summary: "The peer has no tunnel network in the cidrs of a peering.",
		Example: examplePeering("cidr: 10.3.0.0/24", "10.0.0.0/8"),
	},
	{
		Name: "PeeringOverlap", Severity: lint.Degraded, Field: "peerings[0]", Run: forPeerings(overlappingPeering),
		Summary: "A prefix of the peer overlaps a network or a static route of the router, and is left out.",
		Example: examplePeering("cidr: 10.1.0.0/24", "10.0.0.0/8"),
	},
	{
		Name: "PeeringNotAccepted", Severity: lint.Degraded, Field: "peerings[0]", Run: forPeerings(unacceptedPeering),
		Summary: "A peering has prefixes of a family in which the peer accepts none of the router's networks.",
		Example: examplePeering("cidr: 10.0.0.0/24", "172.16.0.0/12"),
	},
	{
		Name: "NotRouted", Severity: lint.Degraded, Field: "routeExternal6", Run: lint.For(unroutedPrefixes),
		Summary: "A prefix is not routed to the external network.",
		Example: "router/edge {routeExternal6: true}",
	},
	{
		Name: NoWayOut, Severity: lint.Degraded, Field: "external", Run: noWayOut, HasOwnFinding: true,
		Summary: "The node of a router, floating IP or load balancer does not reach the outside, or one of its networks.",
		Example: "network/out {physicalNetwork: kvnet-egress}; router/edge {description: edited}",
	},
	{
		Name: "GatewayDisconnected", Severity: lint.Degraded, Field: "gateway", Run: disconnectedGateway,
		Summary: "The gateway of a router, floating IP or load balancer is not connected.",
		Example: "router/edge {description: edited}",
	},
	{
		Name: "UnfitGateway", Severity: lint.OnWrite, Field: "gateway", Run: lint.For(unfitGateway),
		Summary:         "The requested node cannot be the router's gateway.",
		Example:         "router/edge {gateway: w1}",
		NotInKubernetes: lint.NoWriter,
	},

	// Load balancers
	{
		Name: "UnusableVIP", Severity: lint.Degraded, Field: "vip", Run: lint.For(unusableVIP),
		Summary:         "A VIP is the gateway address, or is outside its network.",
		Example:         "loadbalancer/shop {vip: 10.9.0.100}",
		NotInKubernetes: lint.Refused,
	},
	{
		Name: "ClientAddressHidden", Severity: lint.Degraded, Field: "preserveClientAddress", Run: lint.For(hiddenClients),
		Summary:         "A load balancer cannot preserve its clients' addresses.",
		Example:         "loadbalancer/api {preserveClientAddress: true}",
		NotInKubernetes: "a Service has a VIP of its own, in a tunnel network",
	},
	{
		Name: "VIPPortInUse", Severity: lint.Degraded, Field: "rules", Run: lint.For(lostPorts),
		Summary:         "Another load balancer has a port of the same VIP.",
		Example:         "loadbalancer/api {}",
		NotInKubernetes: "a Service has a VIP of its own",
	},
	{
		Name: "MemberOutsideNetwork", Severity: lint.Advisory, Field: "members", Run: lint.For(unreachableMembers),
		Summary:         "A member is outside the load balancer's network.",
		Example:         "loadbalancer/shop {members: [10.9.0.10]}",
		NotInKubernetes: lint.NoSuchField,
	},
	{
		Name: ClosedTargetPort, Severity: lint.Advisory, Field: "rules", Run: lint.For(closedTargets),
		Summary: "The security groups or firewall policies of a member admit no client to a target port. Only a trace shows a Deny of some clients.",
		Example: "loadbalancer/shop {rules: [{protocol: TCP, portRangeMin: 443, portRangeMax: 443}]}",
	},
	{
		Name: MemberFails, Severity: lint.Degraded, Field: "members", Run: lint.For(failingMember), HasOwnFinding: true,
		Summary: "A member fails its health check, or its VM's link is down.",
		Example: "loadbalancer/shop {healthCheck: {type: TCP}}",
	},

	// Floating IPs
	{
		Name: "IdleFloatingIP", Severity: lint.Degraded, Field: "floatingIp", Run: awaited("floatingIp", idleFloatingIP),
		Summary: "A floating IP forwards to nothing, is unreachable, or has a taken address.",
		Example: "floating-ip/ssh {fixedIp: 10.1.0.99}",
	},
	{
		Name: "NoUpstreamRoute", Severity: lint.Degraded, Field: "floatingIp", Run: awaited("floatingIp", unroutedFloatingIP),
		Summary:         "The upstream router gets no route to a floating IP.",
		Example:         "network/out {floatingPool: 198.18.0.0/28}; floating-ip/ssh {floatingIp: 198.18.1.1}",
		NotInKubernetes: "a team's floating IP that leaves the pool is detached, and is not Ready",
	},
	{
		Name: "MisplacedFloatingIP", Severity: lint.Advisory, Field: "floatingIp", Run: lint.For(misplacedFloatingIP),
		Summary:         "The address belongs to another network than the router's external one.",
		Example:         "floating-ip/ssh {floatingIp: 10.1.0.77}",
		NotInKubernetes: lint.Refused,
	},
	{
		Name: "SeveralFloatingIPs", Severity: lint.OnWrite, Field: "fixedIp", Run: lint.Join(lint.For(sharedFixedIP), lint.For(takenFixedIP)),
		Summary:         "A VM's address has two floating IPs, of which only one works.",
		Example:         "floating-ip/www {floatingIp: 203.0.113.11}",
		NotInKubernetes: lint.NoWriter,
	},
	{
		Name: "SharedPortInUse", Severity: lint.OnWrite, Field: "floatingIp", Run: portConflicts,
		Summary:         "Another load balancer has a port of a shared external address.",
		Example:         "loadbalancer/api {vip: 10.1.0.101}; floating-ip/ssh {vmName: null, fixedIp: 10.1.0.100, shareAddress: true}; floating-ip/www {fixedIp: 10.1.0.101}",
		NotInKubernetes: lint.NoWriter,
	},

	// Several kinds
	{
		Name: WorkerDown, Severity: lint.Degraded, Field: "deviceId", Run: workerDown, HasOwnFinding: true, ForPlain: true,
		Summary:         "The node of a port, of a floating IP's VM or of a member has lost its switch, its tunnels, or its uplink to the VM's network.",
		Example:         "port/web {vmName: www}",
		NotInKubernetes: "a VM gets the warning UnfitNode",
	},
	{
		Name: "AddressInUse", Severity: lint.Degraded, Field: "ipAddress", Run: lint.Join(addressConflicts, ipv6Conflict),
		Summary:         "An older object or a node has the address.",
		Example:         "port/db {macAddress: '02:00:00:00:00:02'}",
		NotInKubernetes: lint.Refused,
	},
	{
		Name: "VNIInUse", Severity: lint.Degraded, Field: "evpn", Run: withVNI(takenVNI),
		Summary:         "An older network or router has the VNI.",
		Example:         "network/app {evpn: {vni: 10100}}; router/edge {evpn: {vni: 10100, cidrs: [10.77.0.0/16]}}",
		NotInKubernetes: "the younger object is not granted the VNI",
	},
	{
		Name: "NoVTEP", Severity: lint.Degraded, Field: "evpn", Run: withVNI(withoutVTEP),
		Summary: "No VTEP outside the cluster has announced the VNI of a network or router.",
		Example: "network/app {evpn: {vni: 10100}}",
	},
	{
		Name: "IdleVRF", Severity: lint.Degraded, Field: "evpn", Run: lint.For(idleVRF),
		Summary: "No network of a router takes part in its IP-VRF.",
		Example: "router/edge {evpn: {vni: 15000, cidrs: [10.77.0.0/16], routedPrefixes: [10.9.0.0/16]}}",
	},
	{
		Name: "SmallFabricMTU", Severity: lint.Advisory, Field: "evpn", Run: withVNI(smallFabricMTU),
		Summary: "The nodes' tunnels do not carry the 1500 bytes that hosts of a fabric usually send.",
		Example: "network/app {evpn: {vni: 10100}}",
	},
	{
		Name: "RivalOutside", Severity: lint.Degraded, Field: "macAddress", Run: lint.For(rivals),
		Summary:         "A host outside the cluster has the MAC of a running VM, or the address of a port.",
		Example:         "network/app {evpn: {vni: 10100}}; port/web {vmName: www}",
		NotInKubernetes: "it needs a BGP peer",
	},
	{
		Name: "IdleInPlainNetwork", Severity: lint.Degraded, Field: "ipAddress", ForPlain: true,
		Run:             lint.Join(lint.For(idlePortFields), plainReferences, lint.For(plainFloatingIP), lint.For(plainPolicyTargets)),
		Summary:         "An object relies on addresses or filters that a plain network does not have.",
		Example:         "network/lab {plain: true, cidr: null, dnsDomain: null, segmentId: 300}; port/web {networkId: lab, securityGroups: null}",
		NotInKubernetes: "what has no effect is not stored, and the object that asks for it says so",
	},
	{
		Name: "PlainNetworkFull", Severity: lint.OnWrite, Field: "networkId", ForPlain: true,
		Run:             lint.Join(lint.For(portBeyondLimit), lint.For(overfullNetwork)),
		Summary:         fmt.Sprintf("A plain network has more than %d ports.", model.MaxPlainPorts),
		Example:         "network/lab {plain: true, cidr: null, dnsDomain: null, segmentId: 300}; port/late {networkId: lab, macAddress: '02:00:00:00:00:02', ipAddress: null, securityGroups: null}",
		NotInKubernetes: "the VM gets the warning LimitExceeded",
	},
	{
		Name: "SharedDNSName", Severity: lint.Advisory, Field: "vmName", Run: lint.Join(lint.For(sharedNameOfVM), lint.For(sharedNameOfLoadBalancer)),
		Summary: "Two VMs, or a VM and a load balancer, have one DNS name.",
		Example: "port/web.test {macAddress: '02:00:00:00:00:02', ipAddress: 10.1.0.11}",
	},
	{
		Name: "DisplacesOther", Severity: lint.OnWrite, Field: "segmentId", Run: displaced, ForPlain: true,
		Summary:         "The object takes an address, port, MAC or segment id from a younger one.",
		Example:         "network/db {segmentId: 101}; network/app {segmentId: 101}",
		NotInKubernetes: lint.NoWriter,
	},
	{
		Name: "HeldDown", Severity: lint.OnWrite, Field: "segmentId", Run: holdDownWarnings, ForPlain: true,
		Summary:         "An id or address is not usable until a disconnected node is back.",
		Example:         "network/db {segmentId: 101}",
		NotInKubernetes: lint.NoWriter,
	},
}

// examplePeering peers the example's router with a second one, whose network has some fields, and which lists a prefix.
func examplePeering(fields, listed string) string {
	return "network/shared {segmentId: 101, " + fields + "}; " +
		"router/hub {mac: '02:00:00:00:01:02', internal: [shared], enableSnat: false, external: null, peerRouter: null, " +
		"peerings: [{router: edge, key: 4f9c27d1, cidrs: [" + listed + "]}]}; " +
		"router/edge {peerings: [{router: hub, key: 4f9c27d1, cidrs: [10.0.0.0/15]}]}"
}

func exampleUplinks(count int) string {
	items := make([]string, count)
	for i := range items {
		items[i] = fmt.Sprintf("{network: lan%d, intf: eth%[1]d}", i)
	}
	return strings.Join(items, ", ")
}
