package lint

import "kvnet/model"

// These are frequent values of Check.NotInKubernetes. They speak of the teams' kinds, Services and VMs.
const (
	NoSuchField = "no Kubernetes object sets the field"
	Refused     = "the value is refused, so it is not stored"
	NoWriter    = "kubectl gets no response from kvnet, and the status of the affected object says the same"
)

// Checks are the checks that read no more than networks, routers and security groups.
var Checks = Table{
	// Networks
	{
		Name: "UnusableMTU", Severity: Degraded, Field: "mtu", Run: Join(ofModel(model.LintMTU), single(unusableMTU)), ForPlain: true,
		Summary:         "The MTU cannot carry IPv4.",
		Example:         "network/app {mtu: 50}",
		NotInKubernetes: Refused,
	},
	{
		Name: "WrongNetworkType", Severity: Degraded, Field: "physicalNetwork", Run: ofModel(model.LintNetworkType), ForPlain: true,
		Summary:         "A field has no effect in a network of this type.",
		Example:         "network/app {type: VXLAN, physicalNetwork: lan}",
		NotInKubernetes: NoSuchField,
	},
	{
		Name: "OutsideCIDR", Severity: Degraded, Field: "gatewayIp", Run: Join(ofModel(model.LintSubnet), For(portOutsideNetwork)),
		Summary: "A gateway, a pool or a VM's address is outside its network.",
		Example: "network/app {gatewayIp: 10.9.0.1, ipPool: 10.1.0.2-10.1.0.99}",
	},
	{
		Name: "ZeroLengthCIDR", Severity: Advisory, Field: "cidr", Run: single(zeroLengthCIDR),
		Summary:         "The network contains every address.",
		Example:         "network/app {cidr: 0.0.0.0/0, gatewayIp: 10.1.0.1, ipPool: 10.1.0.2-10.1.0.9}",
		NotInKubernetes: Refused,
	},
	{
		Name: "IdleDHCPOptions", Severity: Degraded, Field: "dhcpOptions.bootFile", Run: ofModel(model.LintDHCPOptions),
		Summary: "Guests do not get a DHCP option, or cannot use it.",
		Example: "network/app {dhcpOptions: {bootFile: pxelinux.0}}",
	},
	{
		Name: "UnsuitableDNSDomain", Severity: Advisory, Field: "dnsDomain", Run: ofModel(model.LintDNSDomain),
		Summary: "Guests treat the domain specially, or it hides public names.",
		Example: "network/app {dnsDomain: local}",
	},
	{
		Name: "UnusableDNSServer", Severity: Advisory, Field: "dnses", Run: ofModel(model.LintDNSServers),
		Summary: "A DNS server is missing, or is no other machine.",
		Example: "network/app {dnses: [127.0.0.53]}",
	},
	{
		Name: "IdleHostRoute", Severity: Advisory, Field: "hostRoutes[0].nexthop", Run: single(idleHostRoutes),
		Summary:         "Guests do not get a route, or ignore it.",
		Example:         "network/app {hostRoutes: [{destination: 10.7.0.0/16, nexthop: 10.9.0.1}]}",
		NotInKubernetes: NoSuchField,
	},
	{
		Name: "MisleadingEgressFilter", Severity: Advisory, Field: "allowedPrefixes", Run: ofModel(model.LintBlockedPrefixes),
		Summary: "A blocked or allowed prefix does nothing, or opens more than it seems to.",
		Example: "network/out {blockedPrefixes: [10.0.0.0/8], allowedPrefixes: [172.16.0.0/24]}",
	},

	// Nodes and ports
	{
		Name: "InvalidDatapathID", Severity: Degraded, Field: "deviceId", Run: Join(ofModel(model.LintBridgeIDs), ofModel(model.LintDeviceID)), ForPlain: true,
		Summary:         "No switch can have the id.",
		Example:         "port/web {deviceId: 'of:w1'}",
		NotInKubernetes: NoSuchField,
	},
	{
		Name: "WrongNodeRole", Severity: Degraded, Field: "gatewayBridgeName", Run: ofModel(model.LintNodeRole),
		Summary:         "A field does not fit the node's role.",
		Example:         "node/w1 {type: WORKER, gatewayBridgeName: lan}",
		NotInKubernetes: "a node's role follows from its fields",
	},
	{
		Name: "MissingPortReference", Severity: Degraded, Field: "securityGroups", Run: missing[*model.Port], FindsMissing: true,
		Summary:         "A port's network or security group does not exist.",
		Example:         "port/web {securityGroups: [ssh]}",
		NotInKubernetes: "the VM waits for the object, with an event of its own",
	},
	{
		Name: "GroupOfOtherNamespace", Severity: Advisory, Field: "securityGroups", Run: For(groupsOfOtherNamespaces),
		Summary:         "A port has a security group of another namespace, whose changes then open or close it.",
		Example:         "network/blue/app {cidr: 10.7.0.0/24, segmentId: 707}; security-group/red/web {}; port/web {networkId: blue/app, ipAddress: 10.7.0.5, securityGroups: [red/web]}",
		NotInKubernetes: "a team's VM gets only the groups of its own namespace",
	},

	// Routers
	{
		Name: "MulticastMAC", Severity: Degraded, Field: "mac", Run: ofModel(model.LintRouterMACs),
		Summary:         "A router or its next hop has a multicast MAC.",
		Example:         "router/edge {mac: '03:00:00:00:01:01'}",
		NotInKubernetes: NoSuchField,
	},
	{
		Name: "IncompleteExternal", Severity: Degraded, Field: "peerRouter.ip", Run: ofModel(model.LintExternal),
		Summary:         "A router has no next hop, or limits external traffic that it does not have.",
		Example:         "router/edge {peerRouter: null}",
		NotInKubernetes: NoSuchField,
	},
	{
		Name: "NeedsExternalNetwork", Severity: Advisory, Field: "enableSnat", Run: single(needsExternal),
		Summary:         "A field has no effect without an external network.",
		Example:         "router/edge {external: null, peerRouter: null}",
		NotInKubernetes: Refused,
	},
	{
		Name: "OverlappingNetworks", Severity: Advisory, Field: "internal", Run: For(overlappingNetworks),
		Summary:         "Two networks of a router overlap.",
		Example:         "network/db {segmentId: 101}; router/edge {internal: [app, db]}",
		NotInKubernetes: Refused,
	},
	{
		Name: "UnusableExternal", Severity: Advisory, Field: "external.ip", Run: For(unusableExternal),
		Summary:         "A router's external network or address cannot reach the upstream router.",
		Example:         "router/edge {external: {network: out, ip: 198.51.100.2}}",
		NotInKubernetes: Refused,
	},
	{
		Name: "ExternalOutsideNetwork", Severity: OnWrite, Field: "external.ip", Run: For(externalOutsideNetwork),
		Summary:         "A router's external address and its upstream router are outside of the external network.",
		Example:         "router/edge {external: {network: out, ip: 198.51.100.2}, peerRouter: {ip: 198.51.100.1}}",
		NotInKubernetes: Refused,
	},
	{
		Name: "SeveralRouters", Severity: Degraded, Field: "internal", Run: For(sharedNetworks),
		Summary:         "A network is behind two routers.",
		Example:         "router/second {mac: null, external: out}",
		NotInKubernetes: Refused,
	},

	// Load balancers
	{
		Name: "UnsupportedProtocol", Severity: Degraded, Field: "rules[0]", Run: ofModel(model.LintBalancedProtocols),
		Summary:         "A load balancer cannot serve the protocol of a rule.",
		Example:         "loadbalancer/shop {rules: [{protocol: SCTP}]}",
		NotInKubernetes: "such a port of a Service is not stored, and has a warning of its own",
	},
	{
		Name: "IdleLoadBalancer", Severity: Advisory, Field: "rules", Run: single(idleLoadBalancer),
		Summary:         "A load balancer has no rules, or is its own member.",
		Example:         "loadbalancer/shop {rules: null}",
		NotInKubernetes: "a Service names each port that is not served",
	},
	{
		Name: "IdleSourceRange", Severity: Advisory, Field: "sourceRanges", Run: single(idleSourceRanges),
		Summary: "Source ranges admit everybody, or one admits nobody.",
		Example: "loadbalancer/shop {sourceRanges: [0.0.0.0/0, 192.0.2.0/24]}",
	},

	// Security groups. One that does not hold as it is written must not look Ready.
	{
		Name: "IneffectiveRule", Severity: Blocking, Field: "rules[0]", Run: ofModel(model.LintRules),
		Summary:         "A security rule, or a part of it, has no effect.",
		Example:         "security-group/web {rules: [{direction: ingres}]}",
		NotInKubernetes: Refused,
	},
	{
		Name: "MissingRemoteGroup", Severity: Blocking, Field: "rules", Run: For(missingRemoteGroups), FindsMissing: true,
		Summary:         "A rule names a security group that does not exist.",
		Example:         "security-group/web {rules: [{direction: ingress, remoteGroupId: db}]}",
		NotInKubernetes: "the rule waits for the group, and is not stored",
	},
	{
		Name: "MisleadingRule", Severity: Advisory, Field: "rules[0].portRangeMin", Run: Join(single(misreadRules), single(misplacedPeers), single(misreadICMP)),
		Summary:         "A rule matches other protocols, ports or peers than it seems to.",
		Example:         "security-group/web {rules: [{direction: ingress, protocol: TCP, portRangeMin: 0}]}",
		NotInKubernetes: Refused,
	},
	{
		Name: "RuleWithoutPeer", Severity: Advisory, Field: "rules[0].cluster",
		Summary:         "A rule's only peer is empty or turned off. From REST or a file, it admits every address, and the stored rule does not show why. From Kubernetes, it admits nobody, and gets InvalidValue instead.",
		Example:         "security-group/web {rules: [{direction: ingress, cluster: false}]}",
		NotInKubernetes: "such a rule is left out, which InvalidValue says",
	},
	{
		Name: "AuditGroup", Severity: Advisory, Field: "audit", Run: single(auditGroup),
		Summary: "A group that is being audited still allows its traffic.",
		Example: "security-group/web {audit: true}",
	},

	// Firewall policies
	{
		Name: "DenyOfOneFamily", Severity: Advisory, Field: "rules[0].remoteIpPrefix", Run: single(denyOfOneFamily),
		Summary: "A firewall policy denies a service for all IPv4 addresses and not for IPv6, or the reverse.",
		Example: "firewall-policy/p {priority: 1, action: Deny, rules: [{direction: egress, remoteIpPrefix: 0.0.0.0/0}]}",
	},

	// Several kinds
	{
		Name: "UnusableAddress", Severity: Degraded, Field: "ipAddress", Run: unusableAddresses,
		Summary: "An address is a network or broadcast address, or a pool is reversed.",
		Example: "port/web {ipAddress: 10.1.0.255}",
	},
	{
		Name: "IdleIPv6", Severity: Degraded, Field: "dnses", Run: Join(ofModel(model.LintIPv6Routes), IPv6),
		Summary: "An IPv6 value has no effect in its network.",
		Example: "network/app {dnses: ['2001:db8::53']}",
	},
	{
		Name: "MisplacedIPv6", Severity: Advisory, Field: "vip", Run: single(misplacedIPv6),
		Summary:         "A field for IPv4 has an IPv6 address.",
		Example:         "loadbalancer/shop {vip: '2001:db8::1'}",
		NotInKubernetes: Refused,
	},
	{
		Name: "EmptyPrefix", Severity: Advisory, Field: "rules[0].remoteIpPrefix", Run: single(emptyPrefixes),
		Summary: "A prefix is 0.0.0.0/32 or ::/128, which matches no host.",
		Example: "security-group/web {rules: [{direction: ingress, remoteIpPrefix: 0.0.0.0/32}]}",
	},
	{
		Name: "UnexpandedTemplate", Severity: Advisory, Field: "vmName", Run: single(unexpandedTemplate), ForPlain: true,
		Summary:         "A name looks like a template with an unset variable.",
		Example:         "port/web {vmName: '${NAME}'}",
		NotInKubernetes: Refused,
	},
	{
		Name: "MissingReference", Severity: OnWrite, Field: "internal", Run: Join(missing[*model.Router], missing[*model.LoadBalancer], missing[*model.FloatingIP]), FindsMissing: true,
		Summary:         "A network or router that the object names does not exist.",
		Example:         "router/edge {internal: [app, db]}",
		NotInKubernetes: NoWriter,
	},
}
