# Made by `make generate` of openapi/internal/crd/kinds.yaml and the types of northbound/api.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: securitygrouprules.kubevirt.io
spec:
  group: kubevirt.io
  names:
    categories:
      - kvnet
    kind: SecurityGroupRule
    listKind: SecurityGroupRuleList
    plural: securitygrouprules
    shortNames:
      - sgr
    singular: securitygrouprule
  scope: Cluster
  versions:
    - additionalPrinterColumns:
        - jsonPath: .status.conditions[?(@.type=="Ready")].status
          name: Ready
          type: string
        - jsonPath: .status.conditions[?(@.type=="Degraded")].reason
          name: Degraded
          type: string
        - jsonPath: .spec.securityGroupId
          name: Group
          type: string
        - jsonPath: .spec.direction
          name: Direction
          type: string
        - jsonPath: .spec.protocol
          name: Protocol
          type: string
        - jsonPath: .spec.portRangeMin
          name: From-Port
          type: string
        - jsonPath: .spec.portRangeMax
          name: To-Port
          type: string
        - description: The allowed peers.
          jsonPath: .spec.remoteIpPrefix
          name: Remote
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
          description: A SecurityGroupRule adds one rule to a SecurityGroup.
          properties:
            apiVersion:
              type: string
            kind:
              type: string
            metadata:
              type: object
            spec:
              properties:
                cluster:
                  description: 'For ingress rules: the peers are the clients of ordinary Kubernetes Services, in a network with clusterIngress. No other rule admits them. Responses show their address, 198.19.255.1/32, as remoteIpPrefix. ONOS has no such field. Example: false'
                  nullable: true
                  x-kubernetes-preserve-unknown-fields: true
                direction:
                  description: 'ingress or egress. Example: ingress'
                  x-kubernetes-int-or-string: true
                etherType:
                  description: 'IPv4 or IPv6: the one family that the rule allows. If absent, that of remoteIpPrefix, else IPv4. Example: IPv4'
                  x-kubernetes-int-or-string: true
                id:
                  description: 'The id of the rule. Example: rule-1'
                  x-kubernetes-int-or-string: true
                portRangeMax:
                  description: 'The last destination port; for ICMP, the code. Example: 80'
                  nullable: true
                  x-kubernetes-int-or-string: true
                portRangeMin:
                  description: 'The first destination port, or the only one without portRangeMax; for ICMP, the type. If both are absent, all are allowed. Example: 80'
                  nullable: true
                  x-kubernetes-int-or-string: true
                protocol:
                  description: 'TCP, UDP, SCTP, ICMP, ANY or an IP protocol number. Example: TCP'
                  nullable: true
                  x-kubernetes-int-or-string: true
                remoteGroupId:
                  description: 'The id of a security group whose ports are the allowed peers. It overrides remoteIpPrefix. Example: sg-2'
                  nullable: true
                  x-kubernetes-int-or-string: true
                remoteIpPrefix:
                  description: 'The allowed peers: the sources of an ingress rule, or the destinations of an egress rule. Example: 198.51.100.0/24'
                  format: cidr
                  nullable: true
                  x-kubernetes-int-or-string: true
                securityGroupId:
                  description: 'The id of the group that the rule belongs to. Example: sg-1'
                  x-kubernetes-int-or-string: true
              required:
                - direction
                - id
                - securityGroupId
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
                specWithBlanks:
                  description: The spec as JSON, with the blank keys of rules that kubectl apply has dropped. Those rules still admit nobody if the output of kubectl get is applied.
                  type: string
              type: object
          required:
            - spec
          type: object
      served: true
      storage: true
      subresources:
        status: {}
