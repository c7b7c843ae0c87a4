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
        - description: The virtual address.
          jsonPath: .spec.vip
          name: VIP
          type: string
        - jsonPath: .spec.networkId
          name: Network
          type: string
        - description: The addresses of the VMs that serve.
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
                  description: 'Example: the shop'
                  x-kubernetes-int-or-string: true
                healthCheck:
                  description: 'How the members are checked. Absent: they are not. ONOS has no such field.'
                  properties:
                    healthyAfter:
                      description: 'How many have to succeed until it is UP again, by default 2. Example: 2'
                      x-kubernetes-int-or-string: true
                    interval:
                      description: 'The seconds from one check of a member to the next, by default 5. Example: 5'
                      x-kubernetes-int-or-string: true
                    path:
                      description: 'What HTTP asks for, by default /. Example: /healthy'
                      minLength: 1
                      x-kubernetes-int-or-string: true
                    port:
                      description: 'The port of the members that is checked, by default that of the first rule for TCP. Example: 8080'
                      x-kubernetes-int-or-string: true
                    timeout:
                      description: 'The seconds that a member has to answer, by default 2, and never more than the interval. Example: 2'
                      x-kubernetes-int-or-string: true
                    type:
                      description: 'TCP: the member takes a connection. HTTP: it answers a GET with a status from 200 to 399. PING: it answers a ping. Example: HTTP'
                      x-kubernetes-int-or-string: true
                    unhealthyAfter:
                      description: 'How many checks in a row have to fail until a member is DOWN, by default 3. Example: 3'
                      x-kubernetes-int-or-string: true
                  required:
                    - type
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                members:
                  description: 'The addresses of the VMs that serve. Example: ["192.0.2.11","192.0.2.12"]'
                  items:
                    anyOf:
                      - format: ipv4
                      - format: ipv6
                    x-kubernetes-int-or-string: true
                  type: array
                name:
                  description: 'Example: web'
                  minLength: 1
                  x-kubernetes-int-or-string: true
                networkId:
                  description: 'The networkId of the network that the VIP is in. Example: net-1'
                  x-kubernetes-int-or-string: true
                preserveClientAddress:
                  description: 'Members see clients in their own tunnel network with their addresses, and workers balance those connections. Absent or false: they see the gateway address. ONOS has no such field. Example: true'
                  x-kubernetes-preserve-unknown-fields: true
                rules:
                  items:
                    properties:
                      portRangeMax:
                        description: 'TCP and UDP need both ports; other protocols have none. Example: 80'
                        x-kubernetes-int-or-string: true
                      portRangeMin:
                        description: 'Example: 80'
                        x-kubernetes-int-or-string: true
                      protocol:
                        description: 'TCP, UDP or ICMP, in any case of letters. Rules of other protocols are stored and have no effect. Example: TCP'
                        x-kubernetes-int-or-string: true
                      targetPort:
                        description: 'The port of the members, if it is another one. Only TCP and UDP have it, and only if portRangeMin is portRangeMax. ONOS has no such field. Example: 8080'
                        x-kubernetes-int-or-string: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  type: array
                sessionAffinity:
                  description: 'For how many seconds after its last packet a client keeps its member. Absent or 0: each connection gets a member of its own. ONOS has no such field. Example: 600'
                  x-kubernetes-int-or-string: true
                sourceRanges:
                  description: 'The prefixes of the clients that may connect, at most 64. Absent: all. A family without a prefix in the list is closed. ONOS has no such field. Example: ["198.51.100.0/24"]'
                  items:
                    format: cidr
                    x-kubernetes-int-or-string: true
                  type: array
                vip:
                  anyOf:
                    - format: ipv4
                    - format: ipv6
                  description: 'The virtual address, at which the VMs are reached. Example: 192.0.2.100'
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
              description: What kvnet says about the object.
              properties:
                conditions:
                  description: The condition Ready says whether the switches do what the object wants, and else why not.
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
              type: object
          required:
            - spec
          type: object
      served: true
      storage: true
      subresources:
        status: {}
