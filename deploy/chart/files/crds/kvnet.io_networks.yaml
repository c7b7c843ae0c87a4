---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.23.0
  name: networks.kvnet.io
spec:
  group: kvnet.io
  names:
    categories:
    - kvnet
    - kvnet-team
    kind: Network
    listKind: NetworkList
    plural: networks
    shortNames:
    - knet
    singular: network
  scope: Namespaced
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
    - jsonPath: .status.gateway
      name: Gateway
      type: string
    - jsonPath: .status.poolUsage[0].used
      name: Used
      type: integer
    - jsonPath: .status.poolUsage[0].free
      name: Free
      type: integer
    - jsonPath: .status.cidr6
      name: CIDR6
      priority: 1
      type: string
    - jsonPath: .status.segmentID
      name: Segment
      priority: 1
      type: integer
    - jsonPath: .status.mtu
      name: MTU
      priority: 1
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
        description: Network is an isolated network for VMs. kvnet creates a NetworkAttachmentDefinition
          of the same name.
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
            description: The network's addresses.
            properties:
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
                description: 'Adds IPv6: a /64, or auto for a unique local one. A
                  change renumbers the VMs.'
                maxLength: 49
                type: string
                x-kubernetes-validations:
                - message: must be auto or an IPv6 prefix of 64 bits without host
                    bits, such as 2001:db8:1::/64
                  rule: self == 'auto' || isCIDR(self) && cidr(self).ip().family()
                    == 6 && cidr(self).prefixLength() == 64 && cidr(self) in [cidr(self).masked()]
              cidr6From:
                description: Adds IPv6 with a free /64 from the routedPrefixes of
                  this external ProviderNetwork. The Network keeps it until the field
                  changes.
                maxLength: 253
                pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                type: string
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
              evpn:
                description: |-
                  An EVPNInstance of this namespace, which stretches the Network to hosts outside the cluster. It needs a pool or ipv4Mode External,
                  and excludes namespaceSelector.
                maxLength: 253
                pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                type: string
              gateway:
                description: The gateway address. Defaults to the first host address.
                  Immutable.
                format: ipv4
                maxLength: 15
                type: string
                x-kubernetes-validations:
                - message: is immutable
                  rule: self == oldSelf
              ipv4Mode:
                description: |-
                  How VMs get their IPv4 addresses. Defaults to DHCP, from kvnet. With External they have static ones, or get them from a VM that serves
                  DHCP, and can take each other's. A VM that has or requests an address from kvnet keeps it, and is held to it. External excludes
                  namespaceSelector, and turns the default of dnsDomain off.
                enum:
                - DHCP
                - External
                type: string
              ipv6Mode:
                description: |-
                  How VMs get their IPv6 addresses. Defaults to DHCPv6, which keeps an address when the MAC changes.
                  With External, which needs evpn, a router outside the cluster advertises cidr6.
                enum:
                - DHCPv6
                - SLAAC
                - External
                type: string
              mtu:
                description: The MTU of VMs. It must be 50 less than that between
                  the nodes, or 70 with IPv6 tunnels. With encrypted tunnels, 1390
                  avoids fragments where the nodes have 1500, or 1338 with IPv6. Defaults
                  to 1450 (1430 with IPv6), or to what fits the nodes if that is less.
                  A plain Network needs 4 less.
                format: int32
                maximum: 9166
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
                description: Other namespaces whose VMs may attach. {} selects all.
                  Defaults to none.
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
              plain:
                description: |-
                  Makes the Network an Ethernet switch that carries any MAC and VLAN tag, without addresses, port security, SecurityGroups and Router.
                  It excludes all fields but mtu and bandwidth, and needs the chart value plainNetworks. Immutable.
                type: boolean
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
            type: object
            x-kubernetes-validations:
            - fieldPath: .cidr6From
              message: excludes cidr6
              rule: '!has(self.cidr6From) || !has(self.cidr6)'
            - fieldPath: .ipv6Mode
              message: needs cidr6 or cidr6From
              rule: '!has(self.ipv6Mode) || has(self.cidr6) || has(self.cidr6From)'
            - fieldPath: .ipv4Mode
              message: External excludes namespaceSelector, because VMs can take each
                other's addresses
              rule: '!has(self.ipv4Mode) || self.ipv4Mode != ''External'' || !has(self.namespaceSelector)'
            - fieldPath: .plain
              message: is immutable
              rule: (has(self.plain) && self.plain) == (has(oldSelf.plain) && oldSelf.plain)
            - fieldPath: .evpn
              message: needs a pool or ipv4Mode External, or both sides would allocate
                the same addresses
              rule: '!has(self.evpn) || has(self.pool) || has(self.ipv4Mode) && self.ipv4Mode
                == ''External'''
            - fieldPath: .evpn
              message: excludes namespaceSelector, because the VNI is granted to one
                namespace
              rule: '!has(self.evpn) || !has(self.namespaceSelector)'
            - fieldPath: .ipv6Mode
              message: External needs evpn
              rule: '!has(self.ipv6Mode) || self.ipv6Mode != ''External'' || has(self.evpn)'
            - fieldPath: .gateway
              message: is immutable
              rule: has(self.gateway) == has(oldSelf.gateway)
            - fieldPath: .gateway
              message: must be within cidr
              rule: '!has(self.gateway) || !has(self.cidr) || !isCIDR(self.cidr) ||
                cidr(self.cidr).containsIP(self.gateway)'
            - fieldPath: .pool
              message: must be within cidr
              rule: '!has(self.pool) || !has(self.cidr) || !isCIDR(self.cidr) || cidr(self.cidr).containsIP(self.pool.start)
                && cidr(self.cidr).containsIP(self.pool.end)'
            - fieldPath: .clusterIngress
              message: needs 198.19.255.0/30 for itself, which overlaps cidr
              rule: '!has(self.clusterIngress) || !self.clusterIngress || !has(self.cidr)
                || !isCIDR(self.cidr) || !cidr(self.cidr).containsIP(''198.19.255.1'')'
            - message: cidr is required, unless the Network is plain
              rule: has(self.cidr) || has(self.plain) && self.plain
            - message: plain excludes all fields but mtu and bandwidth
              rule: '!has(self.plain) || !self.plain || !(has(self.cidr) || has(self.cidr6)
                || has(self.cidr6From) || has(self.clusterIngress) || has(self.defaultRoute)
                || has(self.dhcpOptions) || has(self.dnsDomain) || has(self.dnsServers)
                || has(self.evpn) || has(self.gateway) || has(self.ipv4Mode) || has(self.ipv6Mode)
                || has(self.namespaceSelector) || has(self.pool))'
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
