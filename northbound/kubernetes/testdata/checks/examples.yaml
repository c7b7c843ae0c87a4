# The examples of the checks, for kubectl. The objects of each are applied in order to an empty namespace, beside
# ../nodes.yaml and deploy/examples/provider-network.yaml. The last one gets an event of the check that has the text "says".
# "needs" is what no manifest can say. integration/kubernetes applies all others to a real API server.
parts:
- &app {apiVersion: kvnet.io/v1alpha1, kind: Network, metadata: {name: app}, spec: {cidr: 10.10.0.0/24}}
- &provider {apiVersion: kvnet.io/v1alpha1, kind: ProviderNetwork}
- &router {apiVersion: kvnet.io/v1alpha1, kind: Router, metadata: {name: edge}, spec: {networks: [app]}}
- &peered {<<: *router, spec: {networks: [app], peerings: [{router: hub, key: 4f9c27d1, cidrs: [10.0.0.0/8]}]}}
- &hub {<<: *router, metadata: {name: hub}, spec: {networks: [shared], peerings: [{router: edge, key: 4f9c27d1, cidrs: [10.10.0.0/24]}]}}
- &rack {apiVersion: kvnet.io/v1alpha1, kind: EVPNInstance, metadata: {name: rack}, spec: {namespace: blue, vni: 10100, routedPrefixes: [10.9.0.0/16]}}
- &stretched {<<: *app, spec: {cidr: 10.10.0.0/24, pool: {start: 10.10.0.2, end: 10.10.0.99}, evpn: rack}}
- &group {apiVersion: kvnet.io/v1alpha1, kind: SecurityGroup, metadata: {name: web}}
- &policy {apiVersion: kvnet.io/v1alpha1, kind: FirewallPolicy, metadata: {name: example}}
- &denyNobody {priority: 1, action: Deny, namespaceSelector: {matchLabels: {team: nobody}}}
- &definition {apiVersion: k8s.cni.cncf.io/v1, kind: NetworkAttachmentDefinition}
- &balanced {type: LoadBalancer, loadBalancerClass: kvnet.io/lb, selector: {kubevirt.io: virt-launcher}, ports: [{port: 80}]}
- &service {apiVersion: v1, kind: Service, metadata: {name: shop}, spec: *balanced}
- &inApp {domain: {devices: {interfaces: [{name: net}]}}, networks: [{name: net, multus: {networkName: app}}]}
- &vm {apiVersion: kubevirt.io/v1, kind: VirtualMachine, metadata: {name: web}, spec: {runStrategy: Halted, template: {spec: *inApp}}}
- &instance {apiVersion: kubevirt.io/v1, kind: VirtualMachineInstance, metadata: {name: web}, spec: *inApp}
- &pod {apiVersion: v1, kind: Pod, metadata: {name: web, annotations: {k8s.v1.cni.cncf.io/networks: app}}, spec: {nodeName: w1}}

examples:
- check: OutsideCIDR
  says: 'ipAddress 10.9.0.1 is outside of network'
  objects:
  - *app
  - {<<: *vm, spec: {runStrategy: Halted, template: {spec: *inApp, metadata: {annotations: {interfaces: '[{"network":"app","ipAddress":"10.9.0.1"}]'}}}}}
- check: IdleDHCPOptions
  says: 'dhcpOptions.bootFile has no bootServer'
  objects: [{<<: *app, spec: {cidr: 10.10.0.0/24, dhcpOptions: {bootFile: pxelinux.0}}}]
- check: UnsuitableDNSDomain
  says: 'dnsDomain ends in local'
  objects: [{<<: *app, spec: {cidr: 10.10.0.0/24, dnsDomain: local}}]
- check: UnusableDNSServer
  says: 'the DNS server 127.0.0.53 is no other machine'
  objects: [{<<: *app, spec: {cidr: 10.10.0.0/24, dnsServers: [127.0.0.53]}}]
- check: MisleadingEgressFilter
  says: 'allowedPrefixes 172.16.0.0/24 has no effect'
  objects:
  - {<<: *provider, metadata: {name: filtered}, spec: {physicalNetwork: external, vlan: 12, cidr: 192.168.2.0/24, pool: {start: 192.168.2.2, end: 192.168.2.254}, namespaceSelector: {}, external: true, blockedPrefixes: [10.0.0.0/8], allowedPrefixes: [172.16.0.0/24]}}
- check: IdleSourceRange
  says: 'loadBalancerSourceRanges 192.0.2.0/24 restricts nothing'
  objects: [*app, *vm, {<<: *service, spec: {<<: *balanced, loadBalancerSourceRanges: [0.0.0.0/0, 192.0.2.0/24]}}]
- check: IdleSourceRange
  says: 'loadBalancerSourceRanges 0.0.0.0/32 admits no client'
  objects: [*app, *vm, {<<: *service, spec: {<<: *balanced, loadBalancerSourceRanges: [0.0.0.0/32]}}]
- check: MisplacedLabel
  says: 'the label suspect, which is not read in the VirtualMachine''s own metadata: move it to spec.template'
  objects:
  - *app
  - {<<: *policy, metadata: {name: quarantine}, spec: {priority: 1, action: Deny, namespaceSelector: {}, vmSelector: {matchLabels: {suspect: "yes"}}, egress: [{}]}}
  - {<<: *vm, metadata: {name: web, labels: {suspect: "yes"}}}
- check: MisplacedLabel
  says: 'the label tier,'
  objects:
  - *app
  - {<<: *group, spec: {vmSelector: {matchLabels: {tier: web}}, ingress: [{}]}}
  - {<<: *vm, metadata: {name: web, labels: {owner: me, tier: web}}}
- check: InvalidValue
  says: 'ingress[0].cluster is false, so the rule admits nobody'
  objects: [{<<: *group, spec: {vmSelector: {}, ingress: [{protocol: TCP, port: 22, cluster: false}]}}]
- check: InvalidValue
  says: 'egress[1].cidr has no value, so the rule admits nobody: set it, or remove it if all are meant, and apply the file again'
  objects: [{<<: *group, spec: {vmSelector: {}, egress: [{protocol: ICMP}, {protocol: TCP, cidr: null}]}}]
- check: EmptyValue
  says: 'egress has no value, so it counts as absent: give it one or remove it, and apply the file again'
  objects: [{<<: *group, spec: {vmSelector: {}, egress: null, ingress: []}}]
- check: PoolExhausted
  says: 'no address of 10.10.0.2 to 10.10.0.2 is free: delete what is unused, or widen cidr'
  objects: [{<<: *app, spec: {cidr: 10.10.0.0/30}}, *vm, {<<: *app, spec: {cidr: 10.10.0.0/30, mtu: 1400}}]
- check: UnusableAddress
  says: 'ipAddress 10.10.0.255 is the broadcast address'
  objects:
  - *app
  - {<<: *vm, spec: {runStrategy: Halted, template: {spec: *inApp, metadata: {annotations: {interfaces: '[{"network":"app","ipAddress":"10.10.0.255"}]'}}}}}
- check: IdleIPv6
  says: 'the DNS server 2001:db8::53 has no effect without cidr6'
  objects: [{<<: *app, spec: {cidr: 10.10.0.0/24, dnsServers: ['2001:db8::53']}}]
- check: IdleIPv6
  says: 'allowedAddresses[0] has no effect'
  objects:
  - *app
  - {<<: *vm, spec: {runStrategy: Halted, template: {spec: *inApp, metadata: {annotations: {interfaces: '[{"network":"app","allowedAddresses":["2001:db8::1"]}]'}}}}}
- check: EmptyPrefix
  says: 'egress[1].cidr 0.0.0.0/32 matches no host'
  objects: [{<<: *group, spec: {vmSelector: {}, ingress: [{}, {}], egress: [{cidr: '2001:db8::/64'}, {cidr: 0.0.0.0/32}]}}]
- check: EmptyPrefix
  says: 'routes[1].destination 0.0.0.0/32 matches no host'
  objects: [*app, {<<: *router, spec: {networks: [app], routes: [{destination: 10.7.0.0/16, nextHop: 10.9.0.9}, {destination: 0.0.0.0/32, nextHop: 10.10.0.9}]}}]
- check: EmptyPrefix
  says: 'allowedAddresses[1] 0.0.0.0/32 matches no host'
  objects:
  - *app
  - {<<: *vm, spec: {runStrategy: Halted, template: {spec: *inApp, metadata: {annotations: {interfaces: '[{"network":"app","allowedAddresses":["typo","0.0.0.0/32"]}]'}}}}}
- check: SegmentInUse
  says: 'vlan 7 is the VLAN id of the older'
  objects:
  - {<<: *provider, metadata: {name: first}, spec: {physicalNetwork: external, vlan: 7, cidr: 192.168.3.0/24, pool: {start: 192.168.3.2, end: 192.168.3.254}, namespaceSelector: {}}}
  - {<<: *provider, metadata: {name: second}, spec: {physicalNetwork: external, vlan: 7, cidr: 192.168.4.0/24, pool: {start: 192.168.4.2, end: 192.168.4.254}, namespaceSelector: {}}}
- check: NoUplink
  says: 'no node has wan in its uplinks'
  objects: [{<<: *provider, metadata: {name: wan}, spec: {physicalNetwork: wan, vlan: 15, cidr: 192.168.5.0/24, pool: {start: 192.168.5.2, end: 192.168.5.254}, namespaceSelector: {}}}]
- check: FloatingPoolOverlap
  says: 'floatingPool overlaps the cidr'
  objects:
  - {<<: *provider, metadata: {name: overlapped}, spec: {physicalNetwork: external, vlan: 16, cidr: 198.18.0.0/24, pool: {start: 198.18.0.2, end: 198.18.0.254}, namespaceSelector: {}}}
  - {<<: *provider, metadata: {name: pooled}, spec: {physicalNetwork: external, vlan: 17, cidr: 192.168.7.0/24, pool: {start: 192.168.7.2, end: 192.168.7.254}, namespaceSelector: {}, external: true, floatingPool: {start: 198.18.0.1, end: 198.18.0.9}}}
- check: RouterAsServer
  says: 'which resolves no names'
  objects: [*router, {<<: *app, spec: {cidr: 10.10.0.0/24, dnsDomain: '', dnsServers: [10.10.0.1]}}]
- check: OnlyLocalNames
  says: 'which resolves only local names'
  objects: [*router, {<<: *app, spec: {cidr: 10.10.0.0/24, dnsServers: [10.10.0.1]}}]
- check: MTUExceedsUnderlay
  says: 'mtu 9000 is more than the 1450'
  needs: an underlay
  objects: [{<<: *app, spec: {cidr: 10.10.0.0/24, mtu: 9000}}]
- check: EVPNNotGranted
  says: 'EVPNInstance rack is not granted'
  objects: [*stretched]
- check: NoVTEP
  says: 'no VTEP outside the cluster has announced VNI 10100'
  needs: the namespace blue
  objects: [*rack, *stretched]
- check: IdleVRF
  says: 'lies inside its routedPrefixes'
  needs: the namespace blue
  objects: [*rack, *app, {<<: *router, spec: {networks: [app], evpn: {instance: rack, cidrs: [10.77.0.0/16]}}}]
- check: SmallFabricMTU
  says: 'tunnels carry only 1450 bytes'
  needs: an underlay
  objects: [*rack, *stretched]
- check: SecurityGroupsOff
  says: 'the security group has no effect'
  needs: groups off
  objects: [{<<: *group, spec: {vmSelector: {}, ingress: []}}]
- check: NeedsSecurityGroups
  says: 'clusterIngress has no effect'
  needs: groups off
  objects: [{<<: *app, spec: {cidr: 10.10.0.0/24, clusterIngress: true}}]
- check: IdleIPv6Rule
  says: 'the IPv6 rules have no effect yet'
  objects: [*app, *vm, {<<: *group, spec: {vmSelector: {}, ipFamilies: [IPv6], ingress: [{}]}}]
- check: AuditGroup
  says: 'the group still allows its traffic'
  objects: [*app, *vm, {<<: *group, spec: {vmSelector: {}, audit: true, ingress: [{}]}}]
- check: DenyOfOneFamily
  says: 'egress[0].cidr limits the Deny to IPv4'
  objects: [{<<: *policy, spec: {<<: *denyNobody, ingress: [{}], egress: [{cidr: 0.0.0.0/0}]}}]
- check: ShadowedRule
  says: 'egress[0] has no effect, because'
  objects:
  - {<<: *policy, metadata: {name: early}, spec: {<<: *denyNobody, priority: 2, action: Pass, egress: [{protocol: TCP, cidr: 'fd00::/8'}]}}
  - {<<: *policy, metadata: {name: late}, spec: {<<: *denyNobody, priority: 3, egress: [{protocol: TCP, port: 25, cidrs: ['fd01::/16', 'fd03::/16']}]}}
- check: DenyOfOwnNetwork
  says: 'ingress[0].cidrs[1] 10.0.0.0/8 covers a network of the selected VMs'
  objects:
  - *app
  - {<<: *vm, spec: {runStrategy: Halted, template: {spec: *inApp, metadata: {labels: {blocklist: long}}}}}
  - <<: *policy
    metadata: {name: blocklist}
    spec:
      priority: 1
      action: Deny
      namespaceSelector: {}
      vmSelector: {matchLabels: {blocklist: long}}
      ingress: [{cidrs: [&a 192.0.2.7, 10.0.0.0/8]}, &16 {cidrs: [*a, *a, *a, *a, *a, *a, *a, *a, *a, *a, *a, *a, *a, *a, *a, *a]}, *16, *16, *16, *16, *16, *16, *16]
- check: DenyWithoutPortSecurity
  says: 'a VM can get past the Deny'
  needs: port security off
  objects: [{<<: *policy, spec: {<<: *denyNobody, egress: [{}]}}]
- check: SCTPPortsInUserspace
  says: 'egress[0].port needs the kernel datapath'
  needs: a userspace datapath
  objects: [{<<: *policy, spec: {<<: *denyNobody, egress: [{protocol: SCTP, port: 3868}]}}]
- check: ClosedPort
  says: 'the port has no security group'
  objects:
  - {<<: *definition, spec: {config: '{"type":"kvnet","mtu":1450}'}, metadata: {name: closed, annotations: {network-config:
      '{"type":"VXLAN","segmentId":101,"mtu":1450,"cidr":"10.1.0.0/24","gatewayIp":"10.1.0.1","ipPool":{"start":"10.1.0.2","end":"10.1.0.9"}}'}}}
  - {<<: *vm, spec: {runStrategy: Halted, template: {spec: {<<: *inApp, networks: [{name: net, multus: {networkName: closed}}]}, metadata: {annotations: {interfaces: '[{"network":"closed","ipAddress":"10.1.0.2"}]'}}}}}
- check: MACsWithoutAddresses
  says: 'have no address to send from'
  objects:
  - *app
  - {<<: *vm, spec: {runStrategy: Halted, template: {spec: *inApp, metadata: {annotations: {interfaces: '[{"network":"app","allowedMacs":["52:54:00:00:00:01"]}]'}}}}}
- check: DeclinedAddress
  says: 'DHCPDECLINE'
  needs: a guest
  objects: [*app, *vm]
- check: ConnectionsNotCopied
  says: 'migrated to node w1, because no agent of node w2 sent them'
  needs: an incomplete copy
  objects: [*app, *vm]
- check: NeedsClusterIngress
  says: 'needs clusterIngress'
  objects: [*app, {<<: *group, spec: {vmSelector: {}, ingress: [{cluster: true}]}}, *vm]
- check: ClusterIngressInactive
  says: 'restart or migrate it'
  needs: a guest
  objects: [{<<: *app, spec: {cidr: 10.10.0.0/24, clusterIngress: true}}, {<<: *group, spec: {vmSelector: {}, ingress: [{cluster: true}]}}, *vm]
- check: ClosedToIPv6
  says: 'add rules with ipFamilies IPv6'
  objects: [{<<: *app, spec: {cidr: 10.10.0.0/24, cidr6: auto}}, {<<: *group, spec: {vmSelector: {}, ingress: [{}], egress: [{}]}}, *vm]
- check: IdleRoute # a team's Router refuses such a route
  says: 'routes[0] has no effect yet'
  objects:
  - {apiVersion: kubevirt.io/v1, kind: VirtualRouter, metadata: {name: idle},
      spec: {name: idle, mac: 'fe:00:00:00:00:09', internal: [missing], routes: [{destination: 10.7.0.0/16, nexthop: 10.1.0.9}]}}
- check: PeeringWaiting
  says: 'is Waiting: it works once that router has an entry for this one'
  objects: [*app, *peered]
- check: PeeringWithoutPrefixes
  says: 'has no prefixes'
  objects: [{<<: *app, metadata: {name: shared}, spec: {cidr: 172.16.0.0/24}}, *app, *hub, *peered]
- check: PeeringOverlap
  says: 'own networks or static routes: 10.10.0.0/25'
  objects: [{<<: *app, metadata: {name: shared}, spec: {cidr: 10.10.0.0/25}}, *app, *hub, *peered]
- check: PeeringNotAccepted
  says: 'passes no IPv4'
  objects:
  - {<<: *app, metadata: {name: shared}, spec: {cidr: 10.50.0.0/24}}
  - *app
  - {<<: *hub, spec: {networks: [shared], peerings: [{router: edge, key: 4f9c27d1, cidrs: [10.11.0.0/24]}]}}
  - *peered
- check: NotRouted
  says: 'routeExternal6 has no effect'
  objects: [*app, {<<: *router, spec: {networks: [app], external: outside, routeExternal6: true}}]
- check: NoWayOut
  says: 'VMs have no way out through gateway gw1'
  needs: a broken host
  objects:
  - {<<: *provider, metadata: {name: egress}, spec: {physicalNetwork: kvnet-egress, cidr: 169.254.192.0/18, namespaceSelector: {}, external: true}}
  - *app
  - {<<: *router, spec: {networks: [app], external: egress}}
- check: GatewayDisconnected
  says: 'which is not connected'
  needs: a lost gateway
  objects: [*app, {<<: *router, spec: {networks: [app], external: outside}}]
- check: ClosedTargetPort
  says: 'allows the target port, TCP 80'
  objects: [*app, *router, *vm, {<<: *group, spec: {vmSelector: {}, ingress: []}}, {<<: *service, spec: {<<: *balanced, publishNotReadyAddresses: true}}]
- check: MemberFails
  says: 'the health check fails for 1 of 1 members'
  needs: a failing member
  objects: [*app, *router, *vm, {<<: *service, spec: {<<: *balanced, publishNotReadyAddresses: true}}]
- check: IdleFloatingIP
  says: 'has no effect until a load balancer behind its router has the VIP'
  objects:
  - {apiVersion: kubevirt.io/v1, kind: FloatingIP, metadata: {name: idle}, spec: {id: idle, routerName: r, networkName: x, floatingIp: 192.0.2.9, fixedIp: 10.1.0.99}}
- check: SharedDNSName
  says: 'the DNS name db.internal is also that of'
  objects: [*app, {<<: *vm, metadata: {name: db.prod}}, {<<: *vm, metadata: {name: db.test}}]
- check: SharedDNSName
  says: 'the DNS name shop.internal leads to'
  objects: [*app, *vm, {<<: *vm, metadata: {name: shop}}, {<<: *service, spec: {<<: *balanced, publishNotReadyAddresses: true}}]
- check: UnreadAnnotation
  says: '[0].bandwith is not read; did you mean bandwidth'
  objects:
  - *app
  - {<<: *vm, spec: {runStrategy: Halted, template: {spec: *inApp, metadata: {annotations: {interfaces: '[{"network":"app","ipAddress":"10.10.0.9","bandwith":{}}]'}}}}}
- check: UnreadAnnotation
  says: '[0].ipAddress is written twice'
  objects:
  - *app
  - {<<: *vm, spec: {runStrategy: Halted, template: {spec: *inApp, metadata: {annotations: {interfaces: '[{"network":"app","ipAddress":"10.10.0.9","ipAddress":"10.10.0.8"}]'}}}}}
- check: UnreadAnnotation
  says: 'the JSON ends before it'
  objects: [*app, {<<: *vm, spec: {runStrategy: Halted, template: {spec: *inApp, metadata: {annotations: {interfaces: '[],[{"network":"app"}]'}}}}}]
- check: UnreadAnnotation
  says: 'each interface takes one'
  objects:
  - *app
  - {<<: *vm, spec: {runStrategy: Halted, template: {spec: *inApp, metadata: {annotations: {interfaces: '[{"network":"app","ipAddress":"10.10.0.9"},{"network":"app","allowedMacs":[]}]'}}}}}
- check: UnreadAnnotation
  says: 'move it to spec.template.metadata.annotations'
  objects: [*app, {<<: *vm, metadata: {name: web, annotations: {interfaces: '[]'}}}]
- check: UnreadAnnotation
  says: 'did you mean kvnet.io/internal'
  objects: [{<<: *service, metadata: {name: shop, annotations: {kvnet.io/internl: 'true'}}}]
- check: UnreadAnnotation
  says: 'kvent.io/internal is not read; did you mean kvnet.io/internal'
  objects: [{<<: *service, metadata: {name: shop, annotations: {kvent.io/internal: 'true'}}}]
- check: UnreadAnnotation
  says: 'interface is not read; did you mean interfaces'
  objects: [*app, {<<: *vm, spec: {runStrategy: Halted, template: {spec: *inApp, metadata: {annotations: {interface: '[]'}}}}}]
- check: UnreadAnnotation
  says: 'it belongs on a Service'
  objects: [{<<: *app, metadata: {name: app, annotations: {kvnet.io/internal: 'true'}}}]
- check: UnreadAnnotation
  says: 'NoUplink cannot be ignored'
  objects: [{<<: *app, metadata: {name: app, annotations: {kvnet.io/ignore-warnings: NoUplink}}}]
- check: UnreadAnnotation
  says: 'dnsServers is not read; did you mean dnses'
  objects:
  - {<<: *definition, spec: {config: '{"type":"kvnet","mtu":1450}'}, metadata: {name: misspelt, annotations: {network-config:
      '{"type":"VXLAN","segmentId":102,"mtu":1450,"cidr":"10.1.0.0/24","gatewayIp":"10.1.0.1","ipPool":{"start":"10.1.0.2","end":"10.1.0.9"},"dnsServers":[]}'}}}
- check: UnreadAnnotation
  says: 'runVM is not read'
  objects:
  - {apiVersion: v1, kind: Node, status: {addresses: [{type: InternalIP, address: 192.0.2.9}]},
      metadata: {name: gw2, annotations: {sonaproject.github.io/gateway-config: '{"gatewayBridgeName":"external","runVM":true}'}}}
- check: InvalidValue
  says: '[0].allowedMacs[0]'
  objects:
  - *app
  - {<<: *vm, spec: {runStrategy: Halted, template: {spec: *inApp, metadata: {annotations: {interfaces: '[{"network":"app","allowedMacs":["typo"]}]'}}}}}
- check: LimitExceeded
  says: 'session affinity lasts 65535 seconds'
  objects: [*app, *vm, {<<: *service, spec: {<<: *balanced, sessionAffinity: ClientIP, sessionAffinityConfig: {clientIP: {timeoutSeconds: 86400}}}}]
- check: IdleField
  says: 'routerBandwidth has no effect'
  objects:
  - {<<: *provider, metadata: {name: limited}, spec: {physicalNetwork: external, vlan: 18, cidr: 192.168.8.0/24, pool: {start: 192.168.8.2, end: 192.168.8.254}, namespaceSelector: {}, routerBandwidth: {egress: 1M}}}
- check: PluginMismatch
  says: 'spec.config gives pods the mtu 1400'
  objects:
  - {<<: *definition, spec: {config: '{"type":"kvnet","mtu":1400}'}, metadata: {name: narrow, annotations: {network-config:
      '{"type":"VXLAN","segmentId":103,"mtu":1450,"cidr":"10.1.0.0/24","gatewayIp":"10.1.0.1","ipPool":{"start":"10.1.0.2","end":"10.1.0.9"}}'}}}
- check: SharedExternalMode
  says: 'selects several namespaces'
  objects:
  - {<<: *provider, metadata: {name: static}, spec: {physicalNetwork: external, vlan: 19, cidr: 192.168.9.0/24, namespaceSelector: {}, ipv4Mode: External}}
- check: AddressOfDNSServer
  says: '192.168.53.53 is a DNS server'
  objects:
  - {<<: *provider, metadata: {name: office}, spec: {physicalNetwork: external, vlan: 20, cidr: 192.168.53.0/24, pool: {start: 192.168.53.2, end: 192.168.53.254}, namespaceSelector: {}, dnsServers: [192.168.53.53]}}
  - {<<: *vm, spec: {runStrategy: Halted, template: {spec: {<<: *inApp, networks: [{name: net, multus: {networkName: office}}]}, metadata: {annotations: {interfaces: '[{"network":"office","ipAddress":"192.168.53.53"}]'}}}}}
- check: SelectsNoVM
  says: 'vmSelector selects no VM'
  objects: [{<<: *group, spec: {vmSelector: {}, ingress: []}}]
- check: UnmatchedPeer
  says: 'ingress[0] allows nothing'
  objects: [*app, {<<: *group, spec: {vmSelector: {}, ipFamilies: [IPv6], ingress: [{network: app}]}}]
- check: UncoveredInterface
  says: 'does not cover interface'
  objects:
  - *app
  - {<<: *vm, spec: {runStrategy: Halted, template: {spec: {domain: {devices: {interfaces: [{name: pod}, {name: net}]}}, networks: [{name: pod, pod: {}}, {name: net, multus: {networkName: app}}]}}}}
  - {<<: *group, spec: {vmSelector: {}, ingress: []}}
- check: NotServed
  says: 'port 9 is not served'
  objects: [*app, *vm, {<<: *service, spec: {<<: *balanced, ports: [{name: a, port: 80}, {name: b, port: 9, protocol: SCTP}]}}]
- check: NeedsRouteExternal6
  says: 'has ipv4Mode None, so set routeExternal6'
  objects:
  - {<<: *provider, metadata: {name: ipv6-only}, spec: {physicalNetwork: external, vlan: 66, cidr: 198.18.66.0/24, cidr6: '2001:db8:66::/64', ipv4Mode: None, namespaceSelector: {}, external: true}}
  - *app
  - {<<: *router, spec: {networks: [app], external: ipv6-only}}
- check: NodeOnlyAddress
  says: 'nobody outside can reach'
  objects:
  - {<<: *provider, metadata: {name: egress}, spec: {physicalNetwork: kvnet-egress, cidr: 169.254.192.0/18, namespaceSelector: {}, external: true}}
  - *app
  - {<<: *router, spec: {networks: [app], external: egress}}
  - *service
- check: VMInOtherNetwork
  says: 'VM web is selected, but is not in'
  objects: [*app, {<<: *app, metadata: {name: db}, spec: {cidr: 10.20.0.0/24}}, *vm, {<<: *service, metadata: {name: shop, annotations: {kvnet.io/network: db}}}]
- check: UnreachableVM
  says: 'the Service does not reach VM web'
  objects: [*app, *vm, {<<: *service, spec: {selector: {kubevirt.io: virt-launcher}, ports: [{port: 80}]}}]
- check: RequestRefused
  says: 'it is not a unicast address'
  objects:
  - *app
  - {<<: *vm, spec: {runStrategy: Halted, template: {spec: *inApp, metadata: {annotations: {interfaces: '[{"network":"app","allowedMacs":["01:00:5e:00:00:01"]}]'}}}}}
- check: NeedsRestart
  says: 'ipAddress 10.10.0.9 takes effect'
  objects:
  - *app
  - *vm
  - *instance
  - {<<: *vm, spec: {runStrategy: Halted, template: {spec: *inApp, metadata: {annotations: {interfaces: '[{"network":"app","ipAddress":"10.10.0.9"}]'}}}}}
- check: UnfitNode
  says: 'node gw1 is a gateway'
  objects: [*app, {<<: *instance, status: {nodeName: gw1}}]
- check: MissingInterface
  says: 'the pod has no working interface "net1"'
  needs: a node that was read
  objects: [*app, {<<: *pod, status: {conditions: [{type: PodReadyToStartContainers, status: "True"}]}}]
- check: OmittedRoute
  says: 'the pod has no route through its Router to 10.244.0.0/16'
  needs: a route that the plugin omits
  objects: [*app, *pod]
- check: PodRangeOverlap
  says: '10.10.0.0/24 overlaps the podCIDR of node w3'
  needs: a pod's interface
  objects: [*app, {apiVersion: v1, kind: Node, metadata: {name: w3}, spec: {podCIDRs: [10.10.0.0/24]}}, *pod]
- check: GuestAddressDropped
  says: 'the guest has the address 10.9.0.9'
  objects: [*app, {<<: *instance, status: {interfaces: [{name: net, ipAddresses: [10.9.0.9]}]}}]
- check: CardIgnoresMTU
  says: 'has the model e1000e, which cannot learn the MTU'
  objects: [*app, {<<: *vm, spec: {runStrategy: Halted, template: {spec: {<<: *inApp, domain: {devices: {interfaces: [{name: net, model: e1000e}]}}}}}}]
- check: ClusterIngressConflict
  says: 'sidecar intercepts TCP connections'
  objects:
  - {<<: *app, spec: {cidr: 10.10.0.0/24, clusterIngress: true}}
  - {<<: *vm, spec: {runStrategy: Halted, template: {spec: *inApp, metadata: {labels: {sidecar.istio.io/inject: 'true'}}}}}
- check: AsymmetricRouting
  says: 'the VM is on the pod network too'
  objects:
  - *app
  - {<<: *router, spec: {networks: [app], external: outside}}
  - {<<: *app, kind: FloatingIP, spec: {vm: web}}
  - {<<: *vm, spec: {runStrategy: Halted, template: {spec: {domain: {devices: {interfaces: [{name: pod}, {name: net}]}}, networks: [{name: pod, pod: {}}, {name: net, multus: {networkName: app}}]}}}}
- check: ClosedInterface
  says: 'add an ingress rule such as {cidr: 10.20.0.0/24}'
  objects:
  - *app
  - {<<: *app, metadata: {name: db}, spec: {cidr: 10.20.0.0/24, defaultRoute: false}}
  - {<<: *group, spec: {vmSelector: {}, ingress: [{protocol: TCP, port: 22}, {network: app}]}}
  - {<<: *vm, spec: {runStrategy: Halted, template: {spec: {domain: {devices: {interfaces: [{name: a}, {name: b}]}}, networks: [{name: a, multus: {networkName: app}}, {name: b, multus: {networkName: db}}]}}}}
- check: SeveralDefaultRoutes
  says: 'Give each its own network'
  objects:
  - *app
  - {<<: *vm, spec: {runStrategy: Halted, template: {spec: {domain: {devices: {interfaces: [{name: a}, {name: b}]}}, networks: [{name: a, multus: {networkName: app}}, {name: b, multus: {networkName: app}}]}}}}
- check: SeveralDefaultRoutes
  says: 'each get a default route'
  objects:
  - *app
  - {<<: *app, metadata: {name: db}, spec: {cidr: 10.20.0.0/24}}
  - {<<: *vm, spec: {runStrategy: Halted, template: {spec: {domain: {devices: {interfaces: [{name: a}, {name: b}]}}, networks: [{name: a, multus: {networkName: app}}, {name: b, multus: {networkName: db}}]}}}}
