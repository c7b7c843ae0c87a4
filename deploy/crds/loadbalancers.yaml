# Made by `make generate` of openapi/internal/crd/kinds.yaml and the types of northbound/api.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: loadbalancers.kubevirt.io
spec:
  group: kubevirt.io
  names:
    categories:
      - kvnet
    kind: LoadBalancer
    listKind: LoadBalancerList
    plural: loadbalancers
    shortNames:
      - lb
    singular: loadbalancer
  scope: Cluster
  versions:
    - additionalPrinterColumns:
        - jsonPath: .status.conditions[?(@.type=="Ready")].status
          name: Ready
          type: string
        - jsonPath: .status.conditions[?(@.type=="Degraded")].reason
          name: Degraded
          type: string
        - description: The virtual address.
          jsonPath: .spec.vip
          name: VIP
          type: string
        - jsonPath: .spec.networkId
          name: Network
          type: string
        - description: The addresses of the backend VMs.
          jsonPath: .spec.members
          name: Members
          priority: 1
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
          description: A LoadBalancer is a virtual address whose connections are spread over VMs.
          properties:
            apiVersion:
              type: string
            kind:
              type: string
            metadata:
              type: object
            spec:
              properties:
                derivedIp6:
                  anyOf:
                    - format: ipv4
                    - format: ipv6
                  description: 'Responses repeat vip6 here if kvnet derived it. A request in which both are equal keeps it derived. ONOS has no such field. Example: 2001:db8::c000:2f0'
                  x-kubernetes-int-or-string: true
                description:
                  description: 'Free text for your own use. Example: the shop'
                  x-kubernetes-int-or-string: true
                healthCheck:
                  description: 'How the members are checked. Absent: they are not. ONOS has no such field.'
                  properties:
                    healthyAfter:
                      description: 'The consecutive successful checks after which a member is UP again, by default 2. Example: 2'
                      x-kubernetes-int-or-string: true
                    interval:
                      description: 'The seconds from one check of a member to the next, by default 5. Example: 5'
                      x-kubernetes-int-or-string: true
                    path:
                      description: 'The path of the HTTP request, by default /. Example: /healthy'
                      minLength: 1
                      x-kubernetes-int-or-string: true
                    port:
                      description: 'The member port to check, by default that of the first TCP rule. Example: 8080'
                      x-kubernetes-int-or-string: true
                    timeout:
                      description: 'The seconds that a member has to answer, by default 2, and never more than the interval. Example: 2'
                      x-kubernetes-int-or-string: true
                    type:
                      description: 'TCP: the member accepts a connection. HTTP: it responds to a GET with a status from 200 to 399. PING: it replies to a ping. Example: HTTP'
                      x-kubernetes-int-or-string: true
                    unhealthyAfter:
                      description: 'How many checks in a row have to fail until a member is DOWN, by default 3. Example: 3'
                      x-kubernetes-int-or-string: true
                  required:
                    - type
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                members:
                  description: 'The addresses of the backend VMs. Example: ["192.0.2.11","192.0.2.12"]'
                  items:
                    anyOf:
                      - format: ipv4
                      - format: ipv6
                    x-kubernetes-int-or-string: true
                  type: array
                name:
                  description: 'The unique name of the load balancer. Example: web'
                  minLength: 1
                  x-kubernetes-int-or-string: true
                networkId:
                  description: 'The networkId of the network that the VIP is in. Example: net-1'
                  x-kubernetes-int-or-string: true
                preserveClientAddress:
                  description: 'Members see clients in their own tunnel network with their addresses, and workers balance those connections. Absent or false: they see the gateway address. ONOS has no such field. Example: true'
                  x-kubernetes-preserve-unknown-fields: true
                rules:
                  description: The protocols and ports that are balanced.
                  items:
                    properties:
                      portRangeMax:
                        description: 'The last port of the range. TCP and UDP need both ends; other protocols have no ports. Example: 80'
                        x-kubernetes-int-or-string: true
                      portRangeMin:
                        description: 'The first port of the range. Example: 80'
                        x-kubernetes-int-or-string: true
                      protocol:
                        description: 'TCP, UDP or ICMP, case-insensitive. Rules of other protocols are stored but have no effect. Example: TCP'
                        x-kubernetes-int-or-string: true
                      targetPort:
                        description: 'The port on the members, if it differs. Only for TCP and UDP rules with a single port. ONOS has no such field. Example: 8080'
                        x-kubernetes-int-or-string: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  type: array
                sessionAffinity:
                  description: 'The seconds after its last packet for which a client keeps its member. Absent or 0: each connection is balanced separately. Each new client makes a switch check all its cached flows, so a steady stream of them slows down other tenants. ONOS has no such field. Example: 600'
                  x-kubernetes-int-or-string: true
                sourceRanges:
                  description: 'The prefixes of the clients that may connect, at most 64. Absent: all. A family without a prefix in the list is closed. ONOS has no such field. Example: ["198.51.100.0/24","2001:db8:100::/48"]'
                  items:
                    format: cidr
                    x-kubernetes-int-or-string: true
                  nullable: true
                  type: array
                vip:
                  anyOf:
                    - format: ipv4
                    - format: ipv6
                  description: 'The virtual IP address that clients connect to. Example: 192.0.2.100'
                  x-kubernetes-int-or-string: true
                vip6:
                  description: 'Adds IPv6: an address in the network''s cidr6, or "auto" for cidr6 followed by vip. Members serve it at their ports'' IPv6 addresses. ONOS has no such field. Example: 2001:db8::100'
                  x-kubernetes-int-or-string: true
              required:
                - name
                - networkId
                - vip
              type: object
              x-kubernetes-preserve-unknown-fields: true
            status:
              default:
                observedGeneration: -1
              description: The observed state of the object.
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
                observedGeneration:
                  description: The generation that the status describes. It is -1 until kvnet has seen the object.
                  format: int64
                  type: integer
              type: object
          required:
            - spec
          type: object
      served: true
      storage: true
      subresources:
        status: {}
