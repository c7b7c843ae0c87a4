---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.23.0
  name: securitygroups.kvnet.io
spec:
  group: kvnet.io
  names:
    categories:
    - kvnet
    - kvnet-team
    kind: SecurityGroup
    listKind: SecurityGroupList
    plural: securitygroups
    shortNames:
    - ksg
    singular: securitygroup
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
    - jsonPath: .spec.vmSelector.matchLabels
      name: Selector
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
        description: SecurityGroup lists the connections that selected VMs may accept
          and open. The rules of all groups that select a VM add up.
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
            description: The VMs and their rules.
            properties:
              audit:
                description: The group still allows its connections, and the VMs'
                  Ports show those that no other group allows.
                type: boolean
              egress:
                description: What the VMs may open, in at most 64 rules. A VM none
                  of whose groups has this field may send anywhere.
                items:
                  description: Rule allows traffic to or from a peer. Without cidr,
                    network, securityGroup and cluster it applies to every peer but
                    the cluster.
                  properties:
                    cidr:
                      description: The peers' prefix. Its family is the rule's, whatever
                        ipFamilies says.
                      maxLength: 49
                      nullable: true
                      type: string
                      x-kubernetes-validations:
                      - message: must be a prefix without host bits, such as 10.10.0.0/24
                          or 2001:db8::/64; write one address with /32 or /128
                        rule: isCIDR(self) && cidr(self) in [cidr(self).masked()]
                    cluster:
                      description: 'For ingress: the peers are all pods and nodes,
                        and the clients of ordinary Services. The network needs clusterIngress.
                        No other rule admits them.'
                      nullable: true
                      type: boolean
                    endPort:
                      description: The end of a range that starts at port.
                      format: int32
                      maximum: 65535
                      minimum: 1
                      type: integer
                    network:
                      description: A Network of this namespace whose addresses are
                        the peers.
                      maxLength: 253
                      nullable: true
                      pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                      type: string
                    peer:
                      description: The peers by the labels of their namespaces and
                        VMs.
                      nullable: true
                      properties:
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
                          description: The peers' namespaces. {} selects all that
                            share a network, a Router or an active peering with the
                            VM.
                          nullable: true
                          properties:
                            matchExpressions:
                              description: Requirements that must all hold. At most
                                16.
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
                                    description: The values for In and NotIn. At most
                                      64.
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
                                - message: In and NotIn need values, and the other
                                    operators have none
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
                              description: Labels that must all be present. At most
                                16.
                              maxProperties: 16
                              nullable: true
                              type: object
                              x-kubernetes-validations:
                              - message: 'has a label without a value: give it one,
                                  write "" for an empty one, or remove it'
                                rule: self.all(k, dyn(self[k]) != null)
                          type: object
                          x-kubernetes-map-type: atomic
                          x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-validations:
                          - message: has a key without a value, or an unknown one;
                              the keys are matchExpressions, matchLabels
                            rule: 'size(dyn(self)) == (has(self.matchExpressions)
                              ? 1 : 0) + (has(self.matchLabels) ? 1 : 0) || size(dyn(self))
                              == 2 && (has(self.matchLabels) && size(self.matchLabels)
                              > 0 || has(self.matchExpressions) && size(self.matchExpressions)
                              > 0)'
                        vmSelector:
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
                          description: Narrows the peers to the VMs and attached pods
                            with some labels, which their teams can change. Through
                            a peering, it needs the peer's discoverable.
                          nullable: true
                          properties:
                            matchExpressions:
                              description: Requirements that must all hold. At most
                                16.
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
                                    description: The values for In and NotIn. At most
                                      64.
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
                                - message: In and NotIn need values, and the other
                                    operators have none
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
                              description: Labels that must all be present. At most
                                16.
                              maxProperties: 16
                              nullable: true
                              type: object
                              x-kubernetes-validations:
                              - message: 'has a label without a value: give it one,
                                  write "" for an empty one, or remove it'
                                rule: self.all(k, dyn(self[k]) != null)
                          type: object
                          x-kubernetes-map-type: atomic
                          x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-validations:
                          - message: has a key without a value, or an unknown one;
                              the keys are matchExpressions, matchLabels
                            rule: 'size(dyn(self)) == (has(self.matchExpressions)
                              ? 1 : 0) + (has(self.matchLabels) ? 1 : 0) || size(dyn(self))
                              == 2 && (has(self.matchLabels) && size(self.matchLabels)
                              > 0 || has(self.matchExpressions) && size(self.matchExpressions)
                              > 0)'
                      required:
                      - namespaceSelector
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-validations:
                      - message: has a key without a value, or an unknown one; the
                          keys are namespaceSelector, vmSelector
                        rule: 'size(dyn(self)) == (has(self.namespaceSelector) ? 1
                          : 0) + (has(self.vmSelector) ? 1 : 0)'
                    port:
                      description: The destination port. Defaults to all.
                      format: int32
                      maximum: 65535
                      minimum: 1
                      nullable: true
                      type: integer
                    protocol:
                      allOf:
                      - enum:
                        - TCP
                        - UDP
                        - SCTP
                        - ICMP
                        - VRRP
                      description: The protocol. VRRP includes CARP. Defaults to all.
                      maxLength: 32
                      nullable: true
                      type: string
                    securityGroup:
                      description: A SecurityGroup of this namespace whose VMs are
                        the peers.
                      maxLength: 253
                      nullable: true
                      pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                      type: string
                  type: object
                  x-kubernetes-validations:
                  - message: 'cluster is for ingress rules: no VM can connect to the
                      cluster'
                    rule: '!has(self.cluster) || !self.cluster'
                  - message: port needs the protocol TCP, UDP or SCTP
                    rule: '!has(self.port) || has(self.protocol) && self.protocol
                      != "ICMP"'
                  - message: endPort needs a port that is not greater
                    rule: '!has(self.endPort) || has(self.port) && self.port <= self.endPort'
                  - message: set at most one of cidr, network and securityGroup
                    rule: '(has(self.cidr) ? 1 : 0) + (has(self.network) ? 1 : 0)
                      + (has(self.securityGroup) ? 1 : 0) <= 1'
                  - fieldPath: .cluster
                    message: 'excludes cidr, network and securityGroup: the guest
                      does not see the client''s address'
                    rule: '!has(self.cluster) || !self.cluster || !has(self.cidr)
                      && !has(self.network) && !has(self.securityGroup)'
                  - fieldPath: .cluster
                    message: needs the protocol TCP or UDP, or none
                    rule: '!has(self.cluster) || !self.cluster || !has(self.protocol)
                      || self.protocol in [''TCP'', ''UDP'']'
                  - fieldPath: .peer
                    message: excludes cidr, network, securityGroup and cluster
                    rule: '!has(self.peer) || !has(self.cidr) && !has(self.network)
                      && !has(self.securityGroup) && (!has(self.cluster) || !self.cluster)'
                maxItems: 64
                nullable: true
                type: array
              ingress:
                description: What the VMs accept, in at most 64 rules. A VM none of
                  whose groups has this field accepts everything from its own network.
                items:
                  description: Rule allows traffic to or from a peer. Without cidr,
                    network, securityGroup and cluster it applies to every peer but
                    the cluster.
                  properties:
                    cidr:
                      description: The peers' prefix. Its family is the rule's, whatever
                        ipFamilies says.
                      maxLength: 49
                      nullable: true
                      type: string
                      x-kubernetes-validations:
                      - message: must be a prefix without host bits, such as 10.10.0.0/24
                          or 2001:db8::/64; write one address with /32 or /128
                        rule: isCIDR(self) && cidr(self) in [cidr(self).masked()]
                    cluster:
                      description: 'For ingress: the peers are all pods and nodes,
                        and the clients of ordinary Services. The network needs clusterIngress.
                        No other rule admits them.'
                      nullable: true
                      type: boolean
                    endPort:
                      description: The end of a range that starts at port.
                      format: int32
                      maximum: 65535
                      minimum: 1
                      type: integer
                    network:
                      description: A Network of this namespace whose addresses are
                        the peers.
                      maxLength: 253
                      nullable: true
                      pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                      type: string
                    peer:
                      description: The peers by the labels of their namespaces and
                        VMs.
                      nullable: true
                      properties:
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
                          description: The peers' namespaces. {} selects all that
                            share a network, a Router or an active peering with the
                            VM.
                          nullable: true
                          properties:
                            matchExpressions:
                              description: Requirements that must all hold. At most
                                16.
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
                                    description: The values for In and NotIn. At most
                                      64.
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
                                - message: In and NotIn need values, and the other
                                    operators have none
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
                              description: Labels that must all be present. At most
                                16.
                              maxProperties: 16
                              nullable: true
                              type: object
                              x-kubernetes-validations:
                              - message: 'has a label without a value: give it one,
                                  write "" for an empty one, or remove it'
                                rule: self.all(k, dyn(self[k]) != null)
                          type: object
                          x-kubernetes-map-type: atomic
                          x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-validations:
                          - message: has a key without a value, or an unknown one;
                              the keys are matchExpressions, matchLabels
                            rule: 'size(dyn(self)) == (has(self.matchExpressions)
                              ? 1 : 0) + (has(self.matchLabels) ? 1 : 0) || size(dyn(self))
                              == 2 && (has(self.matchLabels) && size(self.matchLabels)
                              > 0 || has(self.matchExpressions) && size(self.matchExpressions)
                              > 0)'
                        vmSelector:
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
                          description: Narrows the peers to the VMs and attached pods
                            with some labels, which their teams can change. Through
                            a peering, it needs the peer's discoverable.
                          nullable: true
                          properties:
                            matchExpressions:
                              description: Requirements that must all hold. At most
                                16.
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
                                    description: The values for In and NotIn. At most
                                      64.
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
                                - message: In and NotIn need values, and the other
                                    operators have none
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
                              description: Labels that must all be present. At most
                                16.
                              maxProperties: 16
                              nullable: true
                              type: object
                              x-kubernetes-validations:
                              - message: 'has a label without a value: give it one,
                                  write "" for an empty one, or remove it'
                                rule: self.all(k, dyn(self[k]) != null)
                          type: object
                          x-kubernetes-map-type: atomic
                          x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-validations:
                          - message: has a key without a value, or an unknown one;
                              the keys are matchExpressions, matchLabels
                            rule: 'size(dyn(self)) == (has(self.matchExpressions)
                              ? 1 : 0) + (has(self.matchLabels) ? 1 : 0) || size(dyn(self))
                              == 2 && (has(self.matchLabels) && size(self.matchLabels)
                              > 0 || has(self.matchExpressions) && size(self.matchExpressions)
                              > 0)'
                      required:
                      - namespaceSelector
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-validations:
                      - message: has a key without a value, or an unknown one; the
                          keys are namespaceSelector, vmSelector
                        rule: 'size(dyn(self)) == (has(self.namespaceSelector) ? 1
                          : 0) + (has(self.vmSelector) ? 1 : 0)'
                    port:
                      description: The destination port. Defaults to all.
                      format: int32
                      maximum: 65535
                      minimum: 1
                      nullable: true
                      type: integer
                    protocol:
                      allOf:
                      - enum:
                        - TCP
                        - UDP
                        - SCTP
                        - ICMP
                        - VRRP
                      description: The protocol. VRRP includes CARP. Defaults to all.
                      maxLength: 32
                      nullable: true
                      type: string
                    securityGroup:
                      description: A SecurityGroup of this namespace whose VMs are
                        the peers.
                      maxLength: 253
                      nullable: true
                      pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                      type: string
                  type: object
                  x-kubernetes-validations:
                  - message: port needs the protocol TCP, UDP or SCTP
                    rule: '!has(self.port) || has(self.protocol) && self.protocol
                      != "ICMP"'
                  - message: endPort needs a port that is not greater
                    rule: '!has(self.endPort) || has(self.port) && self.port <= self.endPort'
                  - message: set at most one of cidr, network and securityGroup
                    rule: '(has(self.cidr) ? 1 : 0) + (has(self.network) ? 1 : 0)
                      + (has(self.securityGroup) ? 1 : 0) <= 1'
                  - fieldPath: .cluster
                    message: 'excludes cidr, network and securityGroup: the guest
                      does not see the client''s address'
                    rule: '!has(self.cluster) || !self.cluster || !has(self.cidr)
                      && !has(self.network) && !has(self.securityGroup)'
                  - fieldPath: .cluster
                    message: needs the protocol TCP or UDP, or none
                    rule: '!has(self.cluster) || !self.cluster || !has(self.protocol)
                      || self.protocol in [''TCP'', ''UDP'']'
                  - fieldPath: .peer
                    message: excludes cidr, network, securityGroup and cluster
                    rule: '!has(self.peer) || !has(self.cidr) && !has(self.network)
                      && !has(self.securityGroup) && (!has(self.cluster) || !self.cluster)'
                maxItems: 64
                nullable: true
                type: array
              ipFamilies:
                description: The families of the rules that have no cidr. Defaults
                  to IPv4 alone.
                items:
                  enum:
                  - IPv4
                  - IPv6
                  type: string
                maxItems: 2
                type: array
                x-kubernetes-list-type: set
              log:
                description: Which connections of the VMs are logged, whichever group
                  or policy decides them. Their Ports show the denied ones. Defaults
                  to none.
                enum:
                - Denied
                - All
                type: string
              vmSelector:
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
                description: VMs and attached pods of this namespace. A VM has the
                  labels of its instance, or else of its template. {} selects all.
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
            required:
            - vmSelector
            type: object
          status:
            default:
              observedGeneration: -1
            description: Whether the group works.
            properties:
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
              observedGeneration:
                description: The generation that the status describes. It is -1 until
                  kvnet has seen the object.
                format: int64
                type: integer
              specWithBlanks:
                description: The spec as JSON, with the blank keys of rules that kubectl
                  apply has dropped. Those rules still admit nobody if the output
                  of kubectl get is applied.
                maxLength: 262144
                type: string
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}
