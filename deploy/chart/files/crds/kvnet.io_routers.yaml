---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.23.0
  name: routers.kvnet.io
spec:
  group: kvnet.io
  names:
    categories:
    - kvnet
    - kvnet-team
    kind: Router
    listKind: RouterList
    plural: routers
    shortNames:
    - krouter
    singular: router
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
    - jsonPath: .spec.networks
      name: Networks
      type: string
    - jsonPath: .spec.external
      name: External
      type: string
    - jsonPath: .status.externalAddress
      name: External-Address
      type: string
    - jsonPath: .status.gatewayNode
      name: Gateway-Node
      priority: 1
      type: string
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
        description: Router connects the networks of a namespace with each other,
          and optionally with an external network.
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
            description: What the router connects.
            properties:
              evpn:
                description: Puts the Router into an IP-VRF of an EVPN fabric, or
                  of another cluster.
                properties:
                  cidrs:
                    description: The IPv4 and IPv6 prefixes of the VRF. Nothing else
                      is sent to it, or accepted from it, and packets for them never
                      leave by SNAT.
                    items:
                      maxLength: 49
                      type: string
                      x-kubernetes-validations:
                      - message: must be a prefix without host bits, such as 10.77.0.0/16;
                          write one address with /32 or /128
                        rule: isCIDR(self) && cidr(self) in [cidr(self).masked()]
                    maxItems: 256
                    minItems: 1
                    type: array
                  instance:
                    description: An EVPNInstance of this namespace.
                    maxLength: 253
                    pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                    type: string
                required:
                - cidrs
                - instance
                type: object
              external:
                description: An external ProviderNetwork. VMs reach it by SNAT from
                  an address of its pool.
                maxLength: 253
                pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                type: string
              externalAddress:
                description: 'The SNAT address: a free one of the external network''s
                  pool or grantedAddresses. By default kvnet chooses one. A change
                  ends the VMs'' external connections.'
                format: ipv4
                maxLength: 15
                type: string
              networks:
                description: Networks of this namespace, at most 64. They must not
                  overlap each other or the external network, and each belongs to
                  one router.
                items:
                  description: The name of another object.
                  maxLength: 253
                  pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                  type: string
                maxItems: 64
                type: array
                x-kubernetes-list-type: set
              peerings:
                description: Other Routers whose VMs this one's VMs reach without
                  NAT, while each lists the other with the same key. At most 64, with
                  256 cidrs in all.
                items:
                  description: Peering is one Router's half of a peering.
                  properties:
                    cidrs:
                      description: The IPv4 and IPv6 prefixes that belong to the peer.
                        Nothing else is sent to it, or accepted from it. They must
                        not overlap those of any entry.
                      items:
                        maxLength: 49
                        type: string
                        x-kubernetes-validations:
                        - message: must be a prefix without host bits, such as 10.10.0.0/24
                            or 2001:db8::/64; write one address with /32 or /128
                          rule: isCIDR(self) && cidr(self) in [cidr(self).masked()]
                      maxItems: 256
                      minItems: 1
                      type: array
                      x-kubernetes-validations:
                      - message: one of them is a default route, but a peering leads
                          only to the peer's own networks
                        optionalOldSelf: true
                        rule: '!self.exists(p, p.endsWith(''/0'')) || oldSelf.hasValue()
                          && self == oldSelf.value()'
                    discoverable:
                      description: Lets the peer resolve the names of this namespace's
                        VMs and Services, and select its VMs by label.
                      type: boolean
                    key:
                      description: 8 to 64 characters that both Routers must have,
                        so that the next owner of a name does not inherit the peering.
                        Choose new ones for each peering.
                      maxLength: 64
                      minLength: 8
                      type: string
                    namespace:
                      default: ""
                      description: The namespace of the other Router. Defaults to
                        this one's.
                      maxLength: 63
                      pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?)?$
                      type: string
                    router:
                      description: The name of the other Router.
                      maxLength: 253
                      pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                      type: string
                  required:
                  - cidrs
                  - key
                  - router
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-list-map-keys:
                - namespace
                - router
                x-kubernetes-list-type: map
                x-kubernetes-validations:
                - message: may have at most 256 cidrs in all
                  rule: self.map(p, size(p.cidrs)).sum() <= 256
              routeExternal:
                description: Routes the Networks that lie inside the external network's
                  routedPrefixes without NAT. The others keep SNAT.
                type: boolean
              routeExternal6:
                description: Routes the IPv6 prefixes that lie inside the external
                  network's routedPrefixes. IPv6 has no NAT, so the others stay internal.
                type: boolean
              routes:
                description: Static routes. At most 64.
                items:
                  description: Route is a static route.
                  properties:
                    destination:
                      description: A prefix outside the router's networks.
                      maxLength: 49
                      type: string
                      x-kubernetes-validations:
                      - message: must be a prefix without host bits, such as 10.10.0.0/24
                          or 2001:db8::/64; write one address with /32 or /128
                        rule: isCIDR(self) && cidr(self) in [cidr(self).masked()]
                    nextHop:
                      description: An address of the same family in one of the router's
                        Networks.
                      maxLength: 45
                      type: string
                      x-kubernetes-validations:
                      - message: must be an IP address
                        rule: isIP(self)
                    routeExternal:
                      description: |-
                        Routes the destination to the external network without NAT, if it lies inside that network's routedPrefixes.
                        The Router needs routeExternal, or routeExternal6 for IPv6.
                      type: boolean
                  required:
                  - destination
                  - nextHop
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-list-map-keys:
                - destination
                x-kubernetes-list-type: map
            required:
            - networks
            type: object
            x-kubernetes-validations:
            - fieldPath: .routeExternal
              message: needs external
              rule: '!has(self.routeExternal) || !self.routeExternal || has(self.external)'
            - fieldPath: .routeExternal6
              message: needs external
              rule: '!has(self.routeExternal6) || !self.routeExternal6 || has(self.external)'
            - fieldPath: .externalAddress
              message: needs external
              rule: '!has(self.externalAddress) || has(self.external)'
          status:
            default:
              observedGeneration: -1
            description: What kvnet has chosen, and whether the router works.
            properties:
              bandwidth:
                description: The limits of the router's external traffic, from routerBandwidth
                  of the ProviderNetwork.
                properties:
                  egress:
                    description: 'Bits per second to the external network. Absent:
                      there is no limit.'
                    maxLength: 24
                    pattern: ^[0-9]{1,13}([.][0-9]{1,6})?([kMGT]|[KMGT]i)?$
                    type: string
                  ingress:
                    description: 'Bits per second from the external network. Absent:
                      there is no limit.'
                    maxLength: 24
                    pattern: ^[0-9]{1,13}([.][0-9]{1,6})?([kMGT]|[KMGT]i)?$
                    type: string
                type: object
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
              conntrackZones:
                description: The conntrack zone of SNAT, and the one on combined nodes
                  if that does not follow from it.
                items:
                  type: integer
                maxItems: 2
                type: array
              externalAddress:
                description: The SNAT address.
                format: ipv4
                maxLength: 15
                type: string
              externalAddress6:
                description: 'With routeExternal6: the IPv6 address in the external
                  network.'
                maxLength: 45
                type: string
              gatewayNode:
                description: The node that serves the router.
                maxLength: 253
                type: string
              mac:
                description: The router's MAC in its networks.
                maxLength: 17
                type: string
              nextHop:
                description: The upstream router.
                format: ipv4
                maxLength: 15
                type: string
              nextHop6:
                description: 'With routeExternal6: the IPv6 address of the upstream
                  router.'
                maxLength: 45
                type: string
              observedGeneration:
                description: The generation that the status describes. It is -1 until
                  kvnet has seen the object.
                format: int64
                type: integer
              peerings:
                description: How each entry of peerings works.
                items:
                  description: PeeringStatus says how an entry of a Router's peerings
                    works.
                  properties:
                    discoverable:
                      description: Whether the peer lets this Router's VMs resolve
                        its names, and select its VMs by label.
                      type: boolean
                    namespace:
                      description: The namespace of the other Router.
                      maxLength: 63
                      type: string
                    prefixes:
                      description: The parts of cidrs that lead to the peer's networks
                        now.
                      items:
                        maxLength: 49
                        type: string
                      maxItems: 384
                      type: array
                    router:
                      description: The name of the other Router.
                      maxLength: 253
                      type: string
                    state:
                      description: Active while that Router lists this one with the
                        same key. Otherwise Waiting, whether or not it exists.
                      enum:
                      - Active
                      - Waiting
                      type: string
                  type: object
                maxItems: 64
                type: array
              upstreamRoutes:
                description: 'With routeExternal or routeExternal6: the routes that
                  the upstream router needs, one for each prefix that is routed.'
                items:
                  description: UpstreamRoute is a route to a Router, of either family.
                  properties:
                    destination:
                      description: The prefix of a Network, or the destination of
                        a static route.
                      maxLength: 49
                      type: string
                    nextHop:
                      description: The router's external address.
                      maxLength: 45
                      type: string
                  type: object
                maxItems: 192
                type: array
            type: object
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - fieldPath: .spec.peerings
          message: 'a Router cannot peer with itself: give the entry the namespace
            of the other Router'
          optionalOldSelf: true
          rule: '!has(self.spec.peerings) || !self.spec.peerings.exists(p, p.router
            == self.metadata.name && (!has(p.__namespace__) || size(p.__namespace__)
            == 0)) || oldSelf.hasValue() && has(oldSelf.value().spec.peerings) &&
            self.spec.peerings == oldSelf.value().spec.peerings'
    served: true
    storage: true
    subresources:
      status: {}
