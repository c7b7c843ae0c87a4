# The kinds of kvnet.io. `make generate` expands the anchors into deploy/crds.
shared:
  # A team cannot list the cluster-scoped kinds of the category kvnet.
  names: &names {categories: [kvnet, kvnet-team]}
  # The read-only kinds are in neither of those, because `kubectl wait` and `kubectl delete` are used on them.
  readOnlyNames: &readOnlyNames {categories: [kvnet-status]}
  readOnlyVersion: &readOnlyVersion {name: v1alpha1, served: true, storage: true}
  version: &version {name: v1alpha1, served: true, storage: true, subresources: {status: {}}}
  columns:
  - &ready {name: Ready, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].status'}
  - &reason {name: Reason, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].reason'}
  - &message {name: Message, type: string, priority: 1, jsonPath: '.status.conditions[?(@.type=="Ready")].message'}
  - &used {name: Used, type: integer, jsonPath: '.status.poolUsage[0].used'}
  - &free {name: Free, type: integer, jsonPath: '.status.poolUsage[0].free'}
  - &age {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
  name: &name
    type: string
    maxLength: 253
    pattern: '^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$'
  address: &address {type: string, format: ipv4, maxLength: 15}
  # Of either family.
  anyAddress: &anyAddress {type: string, maxLength: 45}
  anyPrefix: &anyPrefix {type: string, maxLength: 49, description: The prefix.}
  prefix: &prefix
    type: string
    maxLength: 18
    x-kubernetes-validations:
    - &isPrefix
      rule: isCIDR(self) && cidr(self).ip().family() == 4 && cidr(self) == cidr(self).masked()
      message: must be an IPv4 prefix without host bits, such as 10.10.0.0/24
  immutable: &immutable {rule: self == oldSelf, message: is immutable}
  conditions: &conditions
    description: The condition Ready says whether the object works, and if not, why.
    type: array
    maxItems: 8
    x-kubernetes-list-type: map
    x-kubernetes-list-map-keys: [type]
    items:
      type: object
      required: [type, status, reason, message, lastTransitionTime]
      properties:
        type: {type: string, maxLength: 316, description: The name of the condition.}
        status: {type: string, enum: ["True", "False", Unknown], description: Whether the condition holds.}
        reason: {type: string, maxLength: 1024, description: The cause in one word.}
        message: {type: string, maxLength: 32768, description: The cause in a sentence.}
        observedGeneration: {type: integer, format: int64, description: The generation that the condition is about.}
        lastTransitionTime: {type: string, format: date-time, description: When the status last changed.}
  selector: &selector
    type: object
    x-kubernetes-map-type: atomic
    properties:
      matchLabels:
        description: Labels that must all be present. At most 16.
        type: object
        maxProperties: 16
        additionalProperties: {type: string, maxLength: 63}
      matchExpressions:
        description: Requirements that must all hold. At most 16.
        type: array
        maxItems: 16
        items:
          type: object
          required: [key, operator]
          properties:
            key: {type: string, minLength: 1, maxLength: 317, description: The label.}
            operator: {type: string, enum: [In, NotIn, Exists, DoesNotExist], description: How the label is tested.}
            values: {type: array, maxItems: 64, items: {type: string, maxLength: 63}, description: The values for In and NotIn. At most 64.}
          x-kubernetes-validations:
          - rule: (self.operator in ['In', 'NotIn']) == (has(self.values) && size(self.values) > 0)
            message: In and NotIn need values, and the other operators have none
  pool: &pool
    type: object
    required: [start, end]
    properties:
      start: {<<: *address, description: The first address.}
      end: {<<: *address, description: The last address.}
  subnet: &subnet
    cidr:
      <<: *prefix
      description: The network's IPv4 prefix, of 8 to 30 bits. Immutable.
      x-kubernetes-validations:
      - *isPrefix
      - rule: '!isCIDR(self) || cidr(self).prefixLength() >= 8 && cidr(self).prefixLength() <= 30'
        message: must have 8 to 30 bits
      - *immutable
    gateway:
      <<: *address
      description: The gateway address. Defaults to the first host address. Immutable.
      x-kubernetes-validations: [*immutable]
    pool:
      <<: *pool
      description: The addresses that kvnet allocates. Defaults to all host addresses. A change takes no address away.
    dnsServers:
      description: The DNS servers that DHCP announces. At most 8. The default is 8.8.8.8 and 8.8.4.4.
      type: array
      maxItems: 8
      items: *address
    defaultRoute:
      description: Whether DHCP announces the gateway as the default route. Defaults to true.
      type: boolean
  subnetRules:
  - &gatewayStays {rule: has(self.gateway) == has(oldSelf.gateway), message: is immutable, fieldPath: .gateway}
  - &gatewayInside
    rule: '!has(self.gateway) || !isCIDR(self.cidr) || cidr(self.cidr).containsIP(self.gateway)'
    message: must be within cidr
    fieldPath: .gateway
  - &poolInside
    rule: '!has(self.pool) || !isCIDR(self.cidr) || cidr(self.cidr).containsIP(self.pool.start) && cidr(self.cidr).containsIP(self.pool.end)'
    message: must be within cidr
    fieldPath: .pool
  subnetStatus: &subnetStatus
    description: What kvnet has chosen, and whether the network works.
    type: object
    properties:
      conditions: *conditions
      segmentID: {type: integer, format: int32, description: The VXLAN or VLAN id.}
      mtu: {type: integer, format: int32, description: The MTU of VMs.}
      gateway: {<<: *address, description: The gateway address.}
      pool: {<<: *pool, description: The addresses that kvnet allocates.}
      poolUsage:
        description: How full the pool of each prefix is. The gateway address is not counted.
        type: array
        maxItems: 2
        items:
          type: object
          properties:
            cidr: *anyPrefix
            used: {type: integer, format: int64, description: 'The addresses that are allocated or reserved, also in other networks of the address space.'}
            free: {type: integer, format: int64, description: The addresses that can still be allocated.}
  rules: &rules
    type: array
    maxItems: 64
    items:
      description: A rule. Without cidr, network and securityGroup it applies to every peer.
      type: object
      properties:
        protocol: {type: string, enum: [TCP, UDP, SCTP, ICMP], description: The protocol. Defaults to all.}
        port: {type: integer, format: int32, minimum: 1, maximum: 65535, description: The destination port. Defaults to all.}
        endPort: {type: integer, format: int32, minimum: 1, maximum: 65535, description: The end of a range that starts at port.}
        cidr: {<<: *prefix, description: The peers' IPv4 prefix.}
        network: {<<: *name, description: A Network of this namespace whose addresses are the peers.}
        securityGroup: {<<: *name, description: A SecurityGroup of this namespace whose VMs are the peers.}
      x-kubernetes-validations:
      - rule: '!has(self.port) || has(self.protocol) && self.protocol != "ICMP"'
        message: port needs the protocol TCP, UDP or SCTP
      - rule: '!has(self.endPort) || has(self.port) && self.port <= self.endPort'
        message: endPort needs a port that is not greater
      - rule: '(has(self.cidr) ? 1 : 0) + (has(self.network) ? 1 : 0) + (has(self.securityGroup) ? 1 : 0) <= 1'
        message: set at most one of cidr, network and securityGroup

kinds:
- names: {categories: [kvnet], kind: ProviderNetwork, plural: providernetworks, singular: providernetwork, shortNames: [kpnet]}
  scope: Cluster
  versions:
  - <<: *version
    additionalPrinterColumns:
    - *ready
    - *reason
    - {name: CIDR, type: string, jsonPath: .spec.cidr}
    - {name: Physical-Network, type: string, jsonPath: .spec.physicalNetwork}
    - {name: VLAN, type: integer, jsonPath: .spec.vlan}
    - {name: External, type: boolean, jsonPath: .spec.external}
    - *used
    - *free
    - *age
    - *message
    schema:
      openAPIV3Schema:
        description: A physical network or one of its VLANs, which the administrator offers to namespaces.
        type: object
        required: [spec]
        properties:
          spec:
            description: The network, and who may use it.
            type: object
            required: [physicalNetwork, cidr, namespaceSelector]
            properties:
              <<: *subnet
              physicalNetwork:
                description: The name of the nodes' uplink that carries the network. Immutable.
                type: string
                minLength: 1
                maxLength: 63
                x-kubernetes-validations: [*immutable]
              vlan:
                description: The VLAN id. Without one the network is untagged. Immutable.
                type: integer
                format: int32
                minimum: 1
                maximum: 4094
                x-kubernetes-validations: [*immutable]
              external:
                description: If true, routers and floating IPs use the network, and its gateway is their next hop. Otherwise VMs attach to it. Immutable.
                type: boolean
                default: false
                x-kubernetes-validations: [*immutable]
              mtu: {type: integer, format: int32, minimum: 576, maximum: 9216, description: The MTU. Defaults to 1500.}
              namespaceSelector: {<<: *selector, description: 'The namespaces that may use the network. {} selects all. A namespace that is no longer selected loses its ports and addresses.'}
            x-kubernetes-validations:
            - *gatewayStays
            - *gatewayInside
            - *poolInside
            - {rule: has(self.vlan) == has(oldSelf.vlan), message: is immutable, fieldPath: .vlan}
          status: *subnetStatus

- names: {<<: *names, kind: Network, plural: networks, singular: network, shortNames: [knet]}
  scope: Namespaced
  versions:
  - <<: *version
    additionalPrinterColumns:
    - *ready
    - *reason
    - {name: CIDR, type: string, jsonPath: .spec.cidr}
    - {name: Gateway, type: string, jsonPath: .status.gateway}
    - *used
    - *free
    - {name: Segment, type: integer, priority: 1, jsonPath: .status.segmentID}
    - {name: MTU, type: integer, priority: 1, jsonPath: .status.mtu}
    - *age
    - *message
    schema:
      openAPIV3Schema:
        description: An isolated network for VMs. kvnet creates a NetworkAttachmentDefinition of the same name.
        type: object
        required: [spec]
        properties:
          spec:
            description: The network's addresses.
            type: object
            required: [cidr]
            properties:
              <<: *subnet
              mtu: {type: integer, format: int32, minimum: 576, maximum: 9166, description: The MTU of VMs. It must be 50 less than that between the nodes. Defaults to 1450 or to what fits the nodes if that is less.}
              namespaceSelector: {<<: *selector, description: 'Other namespaces whose VMs may attach. {} selects all. Defaults to none.'}
            x-kubernetes-validations: [*gatewayStays, *gatewayInside, *poolInside]
          status: *subnetStatus

- names: {<<: *names, kind: Router, plural: routers, singular: router, shortNames: [krouter]}
  scope: Namespaced
  versions:
  - <<: *version
    additionalPrinterColumns:
    - *ready
    - *reason
    - {name: Networks, type: string, jsonPath: .spec.networks}
    - {name: External, type: string, jsonPath: .spec.external}
    - {name: External-Address, type: string, jsonPath: .status.externalAddress}
    - {name: Gateway-Node, type: string, priority: 1, jsonPath: .status.gatewayNode}
    - *age
    - *message
    schema:
      openAPIV3Schema:
        description: A router between the networks of a namespace, and optionally to an external network.
        type: object
        required: [spec]
        properties:
          spec:
            description: What the router connects.
            type: object
            required: [networks]
            properties:
              networks:
                description: Networks of this namespace, at most 64. They must not overlap each other or the external network, and each belongs to one router.
                type: array
                maxItems: 64
                x-kubernetes-list-type: set
                items: *name
              external: {<<: *name, description: An external ProviderNetwork. VMs reach it by SNAT from an address of its pool.}
              routes:
                description: Static routes. At most 64.
                type: array
                maxItems: 64
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys: [destination]
                items:
                  type: object
                  required: [destination, nextHop]
                  properties:
                    destination: {<<: *prefix, description: An IPv4 prefix outside the router's networks.}
                    nextHop: {<<: *address, description: An address in one of the router's Networks.}
          status:
            description: What kvnet has chosen, and whether the router works.
            type: object
            properties:
              conditions: *conditions
              mac: {type: string, maxLength: 17, description: The router's MAC in its networks.}
              externalAddress: {<<: *address, description: The SNAT address.}
              nextHop: {<<: *address, description: The upstream router.}
              gatewayNode: {type: string, maxLength: 253, description: The node that serves the router.}

- names: {<<: *names, kind: FloatingIP, plural: floatingips, singular: floatingip, shortNames: [kfip]}
  scope: Namespaced
  versions:
  - <<: *version
    additionalPrinterColumns:
    - *ready
    - *reason
    - {name: External-Address, type: string, jsonPath: .status.externalAddress}
    - {name: Address, type: string, jsonPath: .status.address}
    - {name: VM, type: string, jsonPath: .spec.vm}
    - {name: Router, type: string, priority: 1, jsonPath: .status.router}
    - *age
    - *message
    schema:
      openAPIV3Schema:
        description: An external address that leads to a VM. It is kept while the VM is stopped, deleted or replaced.
        type: object
        required: [spec]
        properties:
          spec:
            description: What the address leads to.
            type: object
            properties:
              vm: {<<: *name, description: A VM of this namespace.}
              network: {<<: *name, description: A Network of this namespace. With vm it chooses among the VM's interfaces.}
              address: {<<: *address, description: 'An address in network: that of a VM, a virtual address of VMs, or the VIP of a Service.'}
              externalAddress: {<<: *address, description: A free address of the external network's pool. By default kvnet chooses one.}
            x-kubernetes-validations:
            - rule: 'has(self.vm) ? !has(self.address) : has(self.network) && has(self.address)'
              message: set either vm, or network and address
          status:
            description: What kvnet has chosen, and whether the floating IP works.
            type: object
            properties:
              conditions: *conditions
              externalAddress: {<<: *address, description: The floating IP.}
              address: {<<: *address, description: The address that it leads to.}
              router: {type: string, maxLength: 253, description: The Router that serves it.}

- names: {<<: *names, kind: SecurityGroup, plural: securitygroups, singular: securitygroup, shortNames: [ksg]}
  scope: Namespaced
  versions:
  - <<: *version
    additionalPrinterColumns:
    - *ready
    - *reason
    - {name: Selector, type: string, jsonPath: .spec.vmSelector.matchLabels}
    - *age
    - *message
    schema:
      openAPIV3Schema:
        description: The connections that selected VMs may accept and open. The rules of all groups that select a VM add up.
        type: object
        required: [spec]
        properties:
          spec:
            description: The VMs and their rules.
            type: object
            required: [vmSelector]
            properties:
              vmSelector: {<<: *selector, description: 'VMs of this namespace, by the labels of their instance or else their template. {} selects all.'}
              ingress:
                <<: *rules
                description: What the VMs accept, in at most 64 rules. A VM none of whose groups has this field accepts everything from its own network.
              egress:
                <<: *rules
                description: What the VMs may open, in at most 64 rules. A VM none of whose groups has this field may send anywhere.
          status:
            description: Whether the group works.
            type: object
            properties:
              conditions: *conditions

- names: {<<: *readOnlyNames, kind: Port, plural: ports, singular: port, shortNames: [kport]}
  scope: Namespaced
  versions:
  - <<: *readOnlyVersion
    additionalPrinterColumns:
    - {name: Network, type: string, jsonPath: .status.network}
    - {name: State, type: string, jsonPath: .status.state}
    - {name: Address, type: string, jsonPath: '.status.addresses[0]'}
    - {name: External-Address, type: string, jsonPath: '.status.externalAddresses[0]'}
    - {name: MAC, type: string, jsonPath: .status.mac}
    - {name: Node, type: string, jsonPath: .status.node}
    - {name: Security-Groups, type: string, jsonPath: .status.securityGroups}
    - {<<: *age, priority: 1}
    schema:
      openAPIV3Schema:
        description: An interface of a VM, named VM.INTERFACE, or the VIP of a Service, named like it. kvnet writes it, and undoes any edit.
        type: object
        properties:
          status:
            description: The addresses, and what uses them.
            type: object
            properties:
              vm: {type: string, maxLength: 253, description: The VirtualMachine or VirtualMachineInstance.}
              interface: {type: string, maxLength: 4096, description: The name of the VM's interface.}
              service: {type: string, maxLength: 63, description: The Service whose VIP this is.}
              network: {type: string, maxLength: 4096, description: 'The network, as in networkName.'}
              state:
                description: Stopped, Starting, Running, Migrating, LinkDown or Unbound for a VM, and VIP for a Service. A stopped VM keeps its addresses.
                type: string
                maxLength: 63
              addresses: {type: array, maxItems: 64, items: *anyAddress, description: The addresses in the network.}
              externalAddresses: {type: array, maxItems: 64, items: *anyAddress, description: The floating IPs that are forwarded to them.}
              mac: {type: string, maxLength: 17, description: 'The MAC. Without macAddress, KubeVirt chooses one at each start.'}
              node: {type: string, maxLength: 253, description: The node that runs the VM.}
              securityGroups:
                description: The groups that apply. default:ingress and default:egress are the defaults that no group has replaced.
                type: array
                maxItems: 64
                items: {type: string, maxLength: 4096}

- names: {<<: *readOnlyNames, kind: AvailableNetwork, plural: availablenetworks, singular: availablenetwork, shortNames: [kanet]}
  scope: Namespaced
  versions:
  - <<: *readOnlyVersion
    additionalPrinterColumns:
    - {name: CIDR, type: string, jsonPath: '.status.subnets[0].cidr'}
    - {name: Gateway, type: string, jsonPath: '.status.subnets[0].gateway'}
    - {name: External, type: boolean, jsonPath: .status.external}
    - {name: Pool-Start, type: string, jsonPath: '.status.subnets[0].pool.start'}
    - {name: Pool-End, type: string, jsonPath: '.status.subnets[0].pool.end'}
    - {name: Used%, type: integer, jsonPath: '.status.subnets[0].usedPercent'}
    - {name: MTU, type: integer, priority: 1, jsonPath: .status.mtu}
    - {<<: *age, priority: 1}
    schema:
      openAPIV3Schema:
        description: The ProviderNetwork of this name, which the namespace may use. kvnet writes it, and undoes any edit.
        type: object
        properties:
          status:
            description: The network, and how full it is.
            type: object
            properties:
              external: {type: boolean, description: 'If true, a Router can name the network as external. Otherwise VMs can name it as networkName.'}
              mtu: {type: integer, format: int32, description: The MTU.}
              subnets:
                description: The network's prefixes.
                type: array
                maxItems: 2
                items:
                  type: object
                  properties:
                    cidr: *anyPrefix
                    gateway: {<<: *anyAddress, description: The gateway address.}
                    pool:
                      description: The addresses that kvnet allocates, to all namespaces that may use the network.
                      type: object
                      properties:
                        start: {<<: *anyAddress, description: The first address.}
                        end: {<<: *anyAddress, description: The last address.}
                    usedPercent: {type: integer, format: int32, description: 'How full the pool is, rounded down to a multiple of ten. It is 100 only if no address is free.'}
