---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.23.0
  name: providernetworks.kvnet.io
spec:
  group: kvnet.io
  names:
    categories:
    - kvnet
    kind: ProviderNetwork
    listKind: ProviderNetworkList
    plural: providernetworks
    shortNames:
    - kpnet
    singular: providernetwork
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - jsonPath: .status.conditions[?(@.type=="Degraded")].reason
      name: Degraded
      type: string
    - jsonPath: .spec.cidr
      name: CIDR
      type: string
    - jsonPath: .spec.physicalNetwork
      name: Physical-Network
      type: string
    - jsonPath: .spec.vlan
      name: VLAN
      type: integer
    - jsonPath: .spec.external
      name: External
      type: boolean
    - jsonPath: .status.poolUsage[0].used
      name: Used
      type: integer
    - jsonPath: .status.poolUsage[0].free
      name: Free
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[?(@.type=="Ready")].message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: ProviderNetwork is a physical network or one of its VLANs, which
          the administrator offers to namespaces.
        properties:
          apiVersion:
            description: |-
              APIVersion defines the versioned schema of this representation of an object.
              Servers should convert recognized schemas to the latest internal value, and
              may reject unrecognized values.
              More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#resources
            type: string
          kind:
            description: |-
              Kind is a string value representing the REST resource this object represents.
              Servers may infer this from the endpoint the client submits requests to.
              Cannot be updated.
              In CamelCase.
              More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#types-kinds
            type: string
          metadata:
            type: object
          spec:
            description: The network, and who may use it.
            properties:
              allowedPrefixes:
                description: Exceptions to what an external network blocks. The longest
                  prefix decides. At most 256.
                items:
                  maxLength: 49
                  type: string
                  x-kubernetes-validations:
                  - message: must be a prefix without host bits, such as 198.51.100.0/24;
                      write one address with /32 or /128
                    rule: isCIDR(self) && cidr(self) in [cidr(self).masked()]
                maxItems: 256
                type: array
              bandwidth:
                description: The limits of each VM interface. A VM's annotation interfaces
                  overrides them; if the network is not its namespace's, only with
                  lower ones.
                nullable: true
                properties:
                  egress:
                    description: Bits per second from a VM or a router, from 1k to
                      1T.
                    maxLength: 24
                    nullable: true
                    pattern: ^[0-9]{1,13}([.][0-9]{1,6})?([kMGT]|[KMGT]i)?$
                    type: string
                  ingress:
                    description: Bits per second towards a VM or a router, from 1k
                      to 1T.
                    maxLength: 24
                    nullable: true
                    pattern: ^[0-9]{1,13}([.][0-9]{1,6})?([kMGT]|[KMGT]i)?$
                    type: string
                type: object
              blockedPrefixes:
                description: 'For an external network: destinations that no VM reaches
                  through it. Its own dnsServers stay reachable on port 53. At most
                  256.'
                items:
                  maxLength: 49
                  type: string
                  x-kubernetes-validations:
                  - message: must be a prefix without host bits, such as 198.51.100.0/24;
                      write one address with /32 or /128
                    rule: isCIDR(self) && cidr(self) in [cidr(self).masked()]
                maxItems: 256
                nullable: true
                type: array
              cidr:
                description: The network's IPv4 prefix, of 8 to 30 bits. Only a plain
                  Network has none. It can change only to a prefix that contains status.cidr,
                  and has the same first address.
                maxLength: 18
                type: string
                x-kubernetes-validations:
                - message: must be an IPv4 prefix without host bits, such as 10.10.0.0/24
                  rule: isCIDR(self) && cidr(self).ip().family() == 4 && cidr(self)
                    in [cidr(self).masked()]
                - message: must have 8 to 30 bits
                  rule: '!isCIDR(self) || cidr(self).prefixLength() >= 8 && cidr(self).prefixLength()
                    <= 30'
                - message: must keep its first address
                  rule: self == oldSelf || isCIDR(self) && cidr(self).containsIP(cidr(oldSelf).ip())
                    && cidr(oldSelf).containsIP(cidr(self).ip())
              cidr6:
                description: 'Adds IPv6: the network''s /64. A change renumbers its
                  VMs and routers.'
                maxLength: 49
                type: string
                x-kubernetes-validations:
                - message: must be an IPv6 prefix of 64 bits without host bits, such
                    as 2001:db8:1::/64
                  rule: isCIDR(self) && cidr(self).ip().family() == 6 && cidr(self).prefixLength()
                    == 64 && cidr(self) in [cidr(self).masked()]
              clusterIngress:
                description: Lets ordinary Services reach the VMs, on the ports that
                  a rule with cluster allows. A running VM gets this when it restarts
                  or migrates.
                type: boolean
              defaultRoute:
                description: Whether DHCP announces the gateway as the default route.
                  Defaults to true.
                type: boolean
              dhcpOptions:
                description: What else DHCP announces. Running guests get a change
                  when they renew their lease.
                properties:
                  bootFile:
                    description: The file that guests boot by PXE, or a URL for iPXE.
                    maxLength: 127
                    pattern: ^[!-~]*$
                    type: string
                  bootServer:
                    description: The TFTP server that has bootFile.
                    format: ipv4
                    maxLength: 15
                    type: string
                  domainName:
                    description: The domain of the VMs.
                    maxLength: 253
                    pattern: ^[a-zA-Z0-9]([-a-zA-Z0-9]{0,61}[a-zA-Z0-9])?(\.[a-zA-Z0-9]([-a-zA-Z0-9]{0,61}[a-zA-Z0-9])?)*$
                    type: string
                  hostName:
                    description: |-
                      Whether each VM gets its name, up to the first dot, as host name. Defaults to true in a Network,
                      and to false in a ProviderNetwork.
                    type: boolean
                  ntpServers:
                    description: The NTP servers. At most 8.
                    items:
                      format: ipv4
                      maxLength: 15
                      type: string
                    maxItems: 8
                    type: array
                  searchDomains:
                    description: The domains in which short names are looked up. At
                      most 8, whose lengths, plus 2 for each, add up to at most 255.
                    items:
                      description: A domain name.
                      maxLength: 253
                      pattern: ^[a-zA-Z0-9]([-a-zA-Z0-9]{0,61}[a-zA-Z0-9])?(\.[a-zA-Z0-9]([-a-zA-Z0-9]{0,61}[a-zA-Z0-9])?)*$
                      type: string
                    maxItems: 8
                    type: array
                type: object
              distributedFloatingIps:
                description: 'For an external network: a VM''s own node answers for
                  its FloatingIP and translates it, if that node is a gateway too.
                  Defaults to false.'
                type: boolean
              dnsDomain:
                description: |-
                  The domain in which kvnet answers for the names of VMs and Services. "" turns that off. Defaults to internal in a Network,
                  and to off with ipv4Mode External or in a ProviderNetwork.
                maxLength: 125
                pattern: ^([a-zA-Z0-9]([-a-zA-Z0-9]{0,61}[a-zA-Z0-9])?(\.[a-zA-Z0-9]([-a-zA-Z0-9]{0,61}[a-zA-Z0-9])?)*)?$
                type: string
              dnsServers:
                description: |-
                  The DNS servers that VMs are told, of either family. At most 8. A Network defaults to those of its Router's ProviderNetwork.
                  Without any, VMs get 8.8.8.8 and 8.8.4.4.
                items:
                  maxLength: 45
                  type: string
                  x-kubernetes-validations:
                  - message: must be an IP address
                    rule: isIP(self)
                maxItems: 8
                type: array
              external:
                default: false
                description: If true, routers and floating IPs use the network, and
                  its gateway is their next hop. Otherwise VMs attach to it. Immutable.
                type: boolean
                x-kubernetes-validations:
                - message: is immutable
                  rule: self == oldSelf
              floatingPool:
                description: |-
                  For an external network: a range outside cidr, from which new FloatingIPs and Services get their addresses instead of pool.
                  The upstream router needs a route for each, as from BGP. An address that leaves the range stays with its object, but carries no traffic.
                properties:
                  end:
                    description: The last address.
                    format: ipv4
                    maxLength: 15
                    type: string
                  start:
                    description: The first address.
                    format: ipv4
                    maxLength: 15
                    type: string
                required:
                - end
                - start
                type: object
              gateway:
                description: The gateway address. Defaults to the first host address.
                  Immutable.
                format: ipv4
                maxLength: 15
                type: string
                x-kubernetes-validations:
                - message: is immutable
                  rule: self == oldSelf
              gatewayIp6:
                description: The IPv6 gateway. Defaults to the first address of cidr6.
                  With ipv6Mode External it may be link-local.
                format: ipv6
                maxLength: 45
                type: string
              grantedAddresses:
                description: |-
                  The prefixes, inside which VMs may have allowedAddresses. Each address goes to the first namespace that asks for it.
                  In an external network they lie within cidr or floatingPool, and Routers, FloatingIPs and Services get these addresses only on request.
                  No host of the physical network may have an address there. At most 64. Defaults to none.
                items:
                  maxLength: 49
                  type: string
                  x-kubernetes-validations:
                  - message: must be a prefix without host bits, such as 198.51.100.16/28;
                      write one address with /32 or /128
                    rule: isCIDR(self) && cidr(self) in [cidr(self).masked()]
                maxItems: 64
                type: array
              grantedMacs:
                description: |-
                  The ranges, inside which VMs may have allowedMacs, and, unless ipv4Mode is External, a vendor's MAC or one of 52:54:00 as their own.
                  No host of the physical network may have a MAC there. At most 64. Defaults to none.
                items:
                  description: MACRange is a range of unicast MACs, both ends included.
                  properties:
                    end:
                      description: The last MAC.
                      maxLength: 17
                      pattern: ^[0-9a-fA-F]{2}(:[0-9a-fA-F]{2}){5}$
                      type: string
                    start:
                      description: The first MAC.
                      maxLength: 17
                      pattern: ^[0-9a-fA-F]{2}(:[0-9a-fA-F]{2}){5}$
                      type: string
                  required:
                  - end
                  - start
                  type: object
                maxItems: 64
                type: array
              ipv4Mode:
                description: |-
                  How VMs get their IPv4 addresses. Defaults to DHCP, from kvnet. With External they have static ones, or get them from the network's own
                  DHCP server, and can take the address of any host there. A VM that has or requests an address from kvnet keeps it, and is held to it.
                  None is for an external network with only IPv6: cidr then only numbers the Routers, and there is no SNAT and no floating IP.
                enum:
                - DHCP
                - External
                - None
                type: string
              ipv6Mode:
                description: How VMs get their IPv6 addresses. Defaults to DHCPv6.
                  With External, the network's own router advertises cidr6.
                enum:
                - DHCPv6
                - SLAAC
                - External
                type: string
              mtu:
                description: The MTU. Defaults to 1500.
                format: int32
                maximum: 9216
                minimum: 576
                type: integer
              namespaceSelector:
                anyOf:
                - required:
                  - matchExpressions
                  - matchLabels
                - maxProperties: 1
                - not:
                    anyOf:
                    - required:
                      - matchLabels
                    - required:
                      - matchExpressions
                description: The namespaces that may use the network. {} selects all.
                  A namespace that is no longer selected loses its traffic. Its addresses
                  stay reserved until their objects are deleted.
                properties:
                  matchExpressions:
                    description: Requirements that must all hold. At most 16.
                    items:
                      description: Requirement tests one label.
                      properties:
                        key:
                          description: The label.
                          maxLength: 317
                          minLength: 1
                          type: string
                        operator:
                          description: How the label is tested.
                          enum:
                          - In
                          - NotIn
                          - Exists
                          - DoesNotExist
                          type: string
                        values:
                          description: The values for In and NotIn. At most 64.
                          items:
                            description: The value of a label.
                            maxLength: 63
                            type: string
                          maxItems: 64
                          type: array
                      required:
                      - key
                      - operator
                      type: object
                      x-kubernetes-validations:
                      - message: In and NotIn need values, and the other operators
                          have none
                        rule: (self.operator in ['In', 'NotIn']) == (has(self.values)
                          && size(self.values) > 0)
                    maxItems: 16
                    nullable: true
                    type: array
                  matchLabels:
                    additionalProperties:
                      description: The value of a label.
                      maxLength: 63
                      nullable: true
                      type: string
                    description: Labels that must all be present. At most 16.
                    maxProperties: 16
                    nullable: true
                    type: object
                    x-kubernetes-validations:
                    - message: 'has a label without a value: give it one, write ""
                        for an empty one, or remove it'
                      rule: self.all(k, dyn(self[k]) != null)
                type: object
                x-kubernetes-map-type: atomic
                x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-validations:
                - message: has a key without a value, or an unknown one; the keys
                    are matchExpressions, matchLabels
                  rule: 'size(dyn(self)) == (has(self.matchExpressions) ? 1 : 0) +
                    (has(self.matchLabels) ? 1 : 0) || size(dyn(self)) == 2 && (has(self.matchLabels)
                    && size(self.matchLabels) > 0 || has(self.matchExpressions) &&
                    size(self.matchExpressions) > 0)'
              physicalNetwork:
                description: The name of the nodes' uplink that carries the network.
                  Immutable.
                maxLength: 63
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: is immutable
                  rule: self == oldSelf
              pool:
                description: The addresses that kvnet allocates. In a Network, it
                  defaults to all host addresses. A ProviderNetwork needs it, except
                  with ipv4Mode External or on the node egress, and keeps its last
                  one without it. A change takes no address away.
                properties:
                  end:
                    description: The last address.
                    format: ipv4
                    maxLength: 15
                    type: string
                  start:
                    description: The first address.
                    format: ipv4
                    maxLength: 15
                    type: string
                required:
                - end
                - start
                type: object
              routedPrefixes:
                description: 'For an external network: the prefixes, inside which
                  Routers with routeExternal may route their Networks without NAT.
                  At most 256. Defaults to none.'
                items:
                  maxLength: 49
                  type: string
                  x-kubernetes-validations:
                  - message: must be a prefix without host bits, such as 198.51.100.0/24;
                      write one address with /32 or /128
                    rule: isCIDR(self) && cidr(self) in [cidr(self).masked()]
                maxItems: 256
                type: array
              routerBandwidth:
                description: 'For an external network: the limits of each Router''s
                  traffic with it, which a team cannot change.'
                nullable: true
                properties:
                  egress:
                    description: Bits per second from a VM or a router, from 1k to
                      1T.
                    maxLength: 24
                    nullable: true
                    pattern: ^[0-9]{1,13}([.][0-9]{1,6})?([kMGT]|[KMGT]i)?$
                    type: string
                  ingress:
                    description: Bits per second towards a VM or a router, from 1k
                      to 1T.
                    maxLength: 24
                    nullable: true
                    pattern: ^[0-9]{1,13}([.][0-9]{1,6})?([kMGT]|[KMGT]i)?$
                    type: string
                type: object
              vlan:
                description: The VLAN id. Without one the network is untagged. Immutable.
                format: int32
                maximum: 4094
                minimum: 1
                type: integer
                x-kubernetes-validations:
                - message: is immutable
                  rule: self == oldSelf
            required:
            - cidr
            - namespaceSelector
            - physicalNetwork
            type: object
            x-kubernetes-validations:
            - fieldPath: .ipv4Mode
              message: 'is for VMs, and a network with external: true has none'
              rule: '!has(self.ipv4Mode) || self.ipv4Mode == ''None'' || !self.external'
            - fieldPath: .ipv4Mode
              message: 'None needs external: true and cidr6'
              rule: '!has(self.ipv4Mode) || self.ipv4Mode != ''None'' || self.external
                && has(self.cidr6)'
            - fieldPath: .ipv4Mode
              message: None is not for the node egress, which has only IPv4
              rule: '!has(self.ipv4Mode) || self.ipv4Mode != ''None'' || self.physicalNetwork
                != ''kvnet-egress'''
            - fieldPath: .clusterIngress
              message: 'is for VMs, and a network with external: true has none'
              rule: '!has(self.clusterIngress) || !self.clusterIngress || !self.external'
            - fieldPath: .dnsDomain
              message: 'is for VMs, and a network with external: true has none'
              rule: '!has(self.dnsDomain) || size(self.dnsDomain) == 0 || !self.external'
            - fieldPath: .grantedMacs
              message: 'is for VMs, and a network with external: true has none'
              rule: '!has(self.grantedMacs) || size(self.grantedMacs) == 0 || !self.external'
            - fieldPath: .vlan
              message: is immutable
              rule: has(self.vlan) == has(oldSelf.vlan)
            - fieldPath: .routedPrefixes
              message: 'needs external: true'
              rule: '!has(self.routedPrefixes) || size(self.routedPrefixes) == 0 ||
                self.external'
            - fieldPath: .floatingPool
              message: 'needs external: true'
              rule: '!has(self.floatingPool) || self.external'
            - fieldPath: .floatingPool
              message: must be outside cidr
              rule: '!has(self.floatingPool) || !isCIDR(self.cidr) || !cidr(self.cidr).containsIP(self.floatingPool.start)
                && !cidr(self.cidr).containsIP(self.floatingPool.end)'
            - fieldPath: .distributedFloatingIps
              message: 'needs external: true'
              rule: '!has(self.distributedFloatingIps) || !self.distributedFloatingIps
                || self.external'
            - fieldPath: .distributedFloatingIps
              message: is not for the node egress, where VMs have no floating IPs
              rule: '!has(self.distributedFloatingIps) || !self.distributedFloatingIps
                || self.physicalNetwork != ''kvnet-egress'''
            - fieldPath: .blockedPrefixes
              message: 'needs external: true'
              rule: '!has(self.blockedPrefixes) || size(self.blockedPrefixes) == 0
                || self.external'
            - fieldPath: .allowedPrefixes
              message: 'needs external: true'
              rule: '!has(self.allowedPrefixes) || size(self.allowedPrefixes) == 0
                || self.external'
            - fieldPath: .gatewayIp6
              message: needs cidr6
              rule: '!has(self.gatewayIp6) || has(self.cidr6)'
            - fieldPath: .ipv6Mode
              message: needs cidr6
              rule: '!has(self.ipv6Mode) || has(self.cidr6)'
            - fieldPath: .gateway
              message: is immutable
              rule: has(self.gateway) == has(oldSelf.gateway)
            - fieldPath: .gateway
              message: must be within cidr
              rule: '!has(self.gateway) || !isCIDR(self.cidr) || cidr(self.cidr).containsIP(self.gateway)'
            - fieldPath: .pool
              message: must be within cidr
              rule: '!has(self.pool) || !isCIDR(self.cidr) || cidr(self.cidr).containsIP(self.pool.start)
                && cidr(self.cidr).containsIP(self.pool.end)'
            - fieldPath: .clusterIngress
              message: needs 198.19.255.0/30 for itself, which overlaps cidr
              rule: '!has(self.clusterIngress) || !self.clusterIngress || !isCIDR(self.cidr)
                || !cidr(self.cidr).containsIP(''198.19.255.1'')'
          status:
            default:
              observedGeneration: -1
            description: What kvnet has chosen, and whether the network works.
            properties:
              cidr:
                description: The IPv4 prefix that is in effect.
                maxLength: 18
                type: string
              cidr6:
                description: The IPv6 prefix.
                maxLength: 49
                type: string
              conditions:
                description: The condition Ready says whether the object works, and
                  if not, why. Degraded says whether a part of it does not.
                items:
                  description: Condition is one aspect of an object's state.
                  properties:
                    lastTransitionTime:
                      description: When the status last changed.
                      format: date-time
                      type: string
                    message:
                      description: The cause in a sentence.
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      description: The generation that the condition is about.
                      format: int64
                      type: integer
                    reason:
                      description: The cause in one word.
                      maxLength: 1024
                      type: string
                    status:
                      description: Whether the condition holds.
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      description: The name of the condition.
                      maxLength: 316
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                maxItems: 8
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              conntrackZone:
                description: The conntrack zone of the VMs' connections.
                type: integer
              dhcpHostName:
                description: True if DHCP gives VMs their host names.
                type: boolean
              dnsDomain:
                description: The domain in which kvnet answers for VMs and Services.
                maxLength: 125
                type: string
              dnsServers:
                description: The DNS servers that VMs are told.
                items:
                  maxLength: 45
                  type: string
                maxItems: 64
                type: array
              gateway:
                description: The gateway address.
                format: ipv4
                maxLength: 15
                type: string
              gatewayIp6:
                description: The IPv6 gateway address.
                maxLength: 45
                type: string
              mtu:
                description: The MTU of VMs.
                format: int32
                type: integer
              observedGeneration:
                description: The generation that the status describes. It is -1 until
                  kvnet has seen the object.
                format: int64
                type: integer
              pool:
                description: The addresses that kvnet allocates.
                properties:
                  end:
                    description: The last address.
                    format: ipv4
                    maxLength: 15
                    type: string
                  start:
                    description: The first address.
                    format: ipv4
                    maxLength: 15
                    type: string
                required:
                - end
                - start
                type: object
              poolUsage:
                description: How full the pool of each prefix is. The gateway address
                  is not counted.
                items:
                  description: PoolUsage counts the addresses of one pool. The gateway's
                    is neither used nor free.
                  properties:
                    cidr:
                      description: The prefix.
                      maxLength: 49
                      type: string
                    free:
                      description: The addresses that can still be allocated.
                      format: int64
                      type: integer
                    used:
                      description: The addresses that are allocated or reserved, also
                        in other networks of the address space.
                      format: int64
                      type: integer
                  type: object
                maxItems: 2
                type: array
              segmentID:
                description: The VXLAN or VLAN id.
                format: int32
                type: integer
            type: object
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - fieldPath: .spec.cidr
          message: must contain the prefix that is in effect, which is status.cidr
          rule: '!has(self.spec.cidr) || !has(oldSelf.spec.cidr) || !isCIDR(self.spec.cidr)
            || cidr(self.spec.cidr).prefixLength() <= cidr(oldSelf.spec.cidr).prefixLength()
            || has(oldSelf.status) && has(oldSelf.status.cidr) && cidr(self.spec.cidr).containsCIDR(oldSelf.status.cidr)'
    served: true
    storage: true
    subresources:
      status: {}
