# Made by `make generate` of openapi/internal/crd/kinds.yaml and the types of northbound/api.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: virtualrouters.kubevirt.io
spec:
  group: kubevirt.io
  names:
    categories:
      - kvnet
    kind: VirtualRouter
    listKind: VirtualRouterList
    plural: virtualrouters
    shortNames:
      - vr
    singular: virtualrouter
  scope: Cluster
  versions:
    - additionalPrinterColumns:
        - jsonPath: .status.conditions[?(@.type=="Ready")].status
          name: Ready
          type: string
        - jsonPath: .status.conditions[?(@.type=="Degraded")].reason
          name: Degraded
          type: string
        - description: The node that is the router's gateway now.
          jsonPath: .status.gateway
          name: Gateway
          type: string
        - description: The router's external address.
          jsonPath: .spec.external..ip
          name: External
          type: string
        - description: The networks that the router connects.
          jsonPath: .spec.internal
          name: Internal
          type: string
        - jsonPath: .status.conditions[?(@.type=="Ready")].reason
          name: Reason
          priority: 1
          type: string
        - jsonPath: .status.conditions[?(@.type=="Ready")].message
          name: Message
          priority: 1
          type: string
        - jsonPath: .metadata.creationTimestamp
          name: Age
          type: date
      name: v1
      schema:
        openAPIV3Schema:
          description: A VirtualRouter connects networks with each other and with the outside.
          properties:
            apiVersion:
              type: string
            kind:
              type: string
            metadata:
              type: object
            spec:
              properties:
                bandwidth:
                  description: Limits of the sum of all traffic with the external network. ONOS has no such field.
                  properties:
                    egressKbps:
                      description: 'From the VM, or from the router to the external network. 0 means no limit. Absent: a port has its network''s. Example: 50000'
                      x-kubernetes-int-or-string: true
                    ingressKbps:
                      description: 'Towards the VM, or from the external network to the router. 0 means no limit. Absent: a port has its network''s. Example: 100000'
                      x-kubernetes-int-or-string: true
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                description:
                  description: 'Free text for your own use. Example: the way out'
                  x-kubernetes-int-or-string: true
                electedGatewayHash:
                  description: 'Responses have it once the router runs on gateway. An update that returns both unchanged does not move the router. ONOS has no such field. Example: crc32-5d1a09c2'
                  x-kubernetes-int-or-string: true
                enableSnat:
                  description: 'Whether VMs reach the external network through SNAT to the router''s external address. Example: true'
                  x-kubernetes-preserve-unknown-fields: true
                evpn:
                  description: Puts the router into an IP-VRF of an EVPN fabric, or of another cluster. ONOS has no such field.
                  properties:
                    cidrs:
                      description: 'Up to 256 prefixes of the VRF. Nothing else is sent to it, or accepted from it, and packets for them never leave by SNAT. Example: ["10.77.0.0/16"]'
                      items:
                        format: cidr
                        x-kubernetes-int-or-string: true
                      type: array
                    routeTargets:
                      description: 'Up to 16 route targets, which are exported and imported. By default ASN:VNI is exported, and any that ends in this VNI is imported. Example: ["64500:15000"]'
                      items:
                        x-kubernetes-int-or-string: true
                      type: array
                    routedPrefixes:
                      description: 'Only the networks inside these prefixes take part. By default all tunnel networks of the router do. Example: ["10.10.0.0/16"]'
                      items:
                        format: cidr
                        x-kubernetes-int-or-string: true
                      type: array
                    vni:
                      description: 'The layer 3 VNI, from 1 to 8388607. No other network or router may have it, nor may it be a network''s segmentId. Example: 15000'
                      x-kubernetes-int-or-string: true
                  required:
                    - vni
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                external:
                  description: The router's external network and address, as a list of at most one. Requests may also give a single object {"ip":…,"network":…}, as ONOS requires.
                  x-kubernetes-preserve-unknown-fields: true
                gateway:
                  description: 'The hostname of the gateway node. kvnet elects one if it is left out. Example: gateway-1'
                  x-kubernetes-int-or-string: true
                internal:
                  description: 'The networkIds of the networks that the router connects. Example: ["net-1"]'
                  items:
                    x-kubernetes-int-or-string: true
                  type: array
                mac:
                  description: 'The router''s unicast MAC. A POST stores a multicast MAC with a Warning, and the router gets no rules. Example: 02:00:00:00:01:01'
                  format: mac
                  x-kubernetes-int-or-string: true
                name:
                  description: 'The unique name of the router. Example: edge'
                  minLength: 1
                  x-kubernetes-int-or-string: true
                peerRouter:
                  description: 'The upstream router: the default next hop in the external network.'
                  properties:
                    ip:
                      anyOf:
                        - format: ipv4
                        - format: ipv6
                      description: 'The upstream router''s IPv4 address. Without it, peerRouter is ignored. Example: 203.0.113.1'
                      x-kubernetes-int-or-string: true
                    ip6:
                      anyOf:
                        - format: ipv4
                        - format: ipv6
                      description: 'With routeExternal6: the IPv6 next hop, by default the external network''s IPv6 gateway. It may be link-local. ONOS has no such field. Example: 2001:db8:f::1'
                      x-kubernetes-int-or-string: true
                    learnedMacHash:
                      description: 'Responses have it if kvnet learned mac. A request that returns both unchanged counts as one without mac. ONOS has no such field. Example: crc32-c41f7be0'
                      x-kubernetes-int-or-string: true
                    mac:
                      description: 'The upstream router''s unicast MAC. If it is absent or "auto", kvnet learns it by ARP. Example: 02:00:00:00:01:FE'
                      x-kubernetes-int-or-string: true
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                peerings:
                  description: Up to 64 routers whose VMs this router's VMs reach without NAT, while those routers list this one too. ONOS has no such field.
                  items:
                    properties:
                      cidrs:
                        description: 'The peer''s IPv4 and IPv6 prefixes: at least one, and up to 256 in all entries, without overlap. Nothing else is sent to it, or accepted from it. Example: ["10.20.0.0/16"]'
                        items:
                          format: cidr
                          x-kubernetes-int-or-string: true
                        type: array
                      discoverable:
                        description: 'Lets the peer resolve the names of this router''s namespace, and select its VMs by label. Only a Router in Kubernetes has a namespace. Example: false'
                        x-kubernetes-preserve-unknown-fields: true
                      key:
                        description: '8 to 64 characters that both routers must have. Choose new ones for each peering. Example: 4f9c27d1'
                        minLength: 8
                        x-kubernetes-int-or-string: true
                      router:
                        description: 'The name of the other router, which need not exist yet. Example: shared'
                        minLength: 1
                        x-kubernetes-int-or-string: true
                    required:
                      - key
                      - router
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  type: array
                routeExternal:
                  description: 'Routes the internal networks to the external one without NAT. enableSnat then concerns only those that cannot be routed. ONOS has no such field. Example: false'
                  x-kubernetes-preserve-unknown-fields: true
                routeExternal6:
                  description: 'Routes the cidr6 of the internal networks to the external one, which needs a cidr6 too. IPv6 has no NAT. ONOS has no such field. Example: false'
                  x-kubernetes-preserve-unknown-fields: true
                routes:
                  description: Up to 256 static routes, each destination once. The longest prefix wins. ONOS has no such field.
                  items:
                    properties:
                      destination:
                        description: 'An IPv4 or IPv6 prefix without host bits, outside the router''s own networks. Example: 198.51.100.0/24'
                        format: cidr
                        x-kubernetes-int-or-string: true
                      nexthop:
                        anyOf:
                          - format: ipv4
                          - format: ipv6
                        description: 'The address, of the same family, of a host in an internal or the external network of the router. Example: 203.0.113.2'
                        x-kubernetes-int-or-string: true
                      routeExternal:
                        description: 'Routes the destination, which lies behind a VM, to the external network without NAT. The router needs routeExternal, or routeExternal6 for IPv6. ONOS has no such field. Example: false'
                        x-kubernetes-preserve-unknown-fields: true
                    required:
                      - destination
                      - nexthop
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  type: array
              required:
                - mac
                - name
              type: object
              x-kubernetes-preserve-unknown-fields: true
            status:
              default:
                observedGeneration: -1
              description: The observed state of the router.
              properties:
                conditions:
                  description: The condition Ready says whether the object works, and if not, why. Degraded says whether a part of it does not.
                  items:
                    properties:
                      lastTransitionTime:
                        description: When the status changed last.
                        format: date-time
                        type: string
                      message:
                        description: The reason in a sentence.
                        maxLength: 32768
                        type: string
                      observedGeneration:
                        description: The metadata.generation that the condition is about.
                        format: int64
                        minimum: 0
                        type: integer
                      reason:
                        description: The reason in one word.
                        maxLength: 1024
                        minLength: 1
                        type: string
                      status:
                        enum:
                          - "True"
                          - "False"
                          - Unknown
                        type: string
                      type:
                        maxLength: 316
                        type: string
                    required:
                      - type
                      - status
                      - lastTransitionTime
                      - reason
                      - message
                    type: object
                  type: array
                  x-kubernetes-list-map-keys:
                    - type
                  x-kubernetes-list-type: map
                gateway:
                  description: The node that is the router's gateway now.
                  type: string
                observedGeneration:
                  description: The generation that the status describes. It is -1 until kvnet has seen the object.
                  format: int64
                  type: integer
                peerMAC:
                  description: The MAC address of the upstream router.
                  type: string
              type: object
          required:
            - spec
          type: object
      served: true
      storage: true
      subresources:
        status: {}
