---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.23.0
  name: firewallpolicies.kvnet.io
spec:
  group: kvnet.io
  names:
    categories:
    - kvnet
    kind: FirewallPolicy
    listKind: FirewallPolicyList
    plural: firewallpolicies
    shortNames:
    - kfw
    singular: firewallpolicy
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
    - jsonPath: .spec.priority
      name: Priority
      type: integer
    - jsonPath: .spec.action
      name: Action
      type: string
    - jsonPath: .status.ports
      name: Ports
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .spec.log
      name: Log
      priority: 1
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: FirewallPolicy is the administrator's set of rules for the VMs
          of some namespaces. It decides before their SecurityGroups.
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
            description: The VMs, the connections, and what happens to them.
            properties:
              action:
                description: What happens to the connections that a rule matches.
                  Allow and Deny overrule the SecurityGroups. Pass skips the later
                  policies, and lets the groups decide.
                enum:
                - Allow
                - Deny
                - Pass
                type: string
              egress:
                description: Connections that the VMs open, in at most 64 rules. The
                  rule {} matches all.
                items:
                  description: PolicyRule matches connections with some peers.
                  properties:
                    cidr:
                      description: The peers' prefix. Defaults to all addresses of
                        both families.
                      maxLength: 49
                      nullable: true
                      type: string
                      x-kubernetes-validations:
                      - message: must be a prefix without host bits, such as 10.10.0.0/24
                          or 2001:db8::/64; write one address with /32 or /128
                        rule: isCIDR(self) && cidr(self) in [cidr(self).masked()]
                    cidrs:
                      description: Several prefixes in place of cidr, at most 10,000
                        in a policy. A plain address stands for itself, unless its
                        last byte is 0. The status reports an invalid entry.
                      items:
                        maxLength: 49
                        minLength: 1
                        type: string
                      maxItems: 10000
                      minItems: 1
                      nullable: true
                      type: array
                    endPort:
                      description: The end of a range that starts at port.
                      format: int32
                      maximum: 65535
                      minimum: 1
                      type: integer
                    except:
                      description: The peers that the rule leaves to later policies
                        and to the groups. At most 64 prefixes. With cidrs, they may
                        cover whole entries or none, but must leave an address.
                      items:
                        maxLength: 49
                        type: string
                        x-kubernetes-validations:
                        - message: must be a prefix without host bits, such as 10.10.0.0/24
                            or 2001:db8::/64; write one address with /32 or /128
                          rule: isCIDR(self) && cidr(self) in [cidr(self).masked()]
                      maxItems: 64
                      nullable: true
                      type: array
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
                          description: The peers' namespaces. {} selects all.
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
                        sameNamespace:
                          description: 'In place of namespaceSelector: the namespace
                            of the VM to which the rule applies.'
                          nullable: true
                          type: boolean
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
                            with some labels, which their teams can change.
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
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-validations:
                      - message: 'set either namespaceSelector or sameNamespace: true,
                          and leave the other out'
                        rule: has(self.namespaceSelector) != has(self.sameNamespace)
                          && (!has(self.sameNamespace) || self.sameNamespace)
                      - message: has a key without a value, or an unknown one; the
                          keys are namespaceSelector, sameNamespace, vmSelector
                        rule: 'size(dyn(self)) == (has(self.namespaceSelector) ? 1
                          : 0) + (has(self.sameNamespace) ? 1 : 0) + (has(self.vmSelector)
                          ? 1 : 0)'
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
                      description: The protocol. ICMP includes ICMPv6, and VRRP includes
                        CARP. Defaults to all.
                      maxLength: 32
                      nullable: true
                      type: string
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-validations:
                  - fieldPath: .port
                    message: needs the protocol TCP, UDP or SCTP
                    rule: '!has(self.port) || has(self.protocol) && self.protocol
                      in [''TCP'', ''UDP'', ''SCTP'']'
                  - fieldPath: .endPort
                    message: needs a port that is not greater
                    rule: '!has(self.endPort) || has(self.port) && self.port <= self.endPort'
                  - fieldPath: .except
                    message: must be smaller prefixes within cidr
                    rule: '!has(self.except) || !has(self.cidr) || !isCIDR(self.cidr)
                      || self.except.all(e, !isCIDR(e) || cidr(self.cidr).containsIP(cidr(e).ip())
                      && cidr(e).prefixLength() > cidr(self.cidr).prefixLength())'
                  - fieldPath: .cidrs
                    message: excludes cidr
                    rule: '!has(self.cidrs) || !has(self.cidr)'
                  - fieldPath: .peer
                    message: excludes cidr, cidrs and except
                    rule: '!has(self.peer) || !has(self.cidr) && !has(self.cidrs)
                      && !has(self.except)'
                  - message: has a key without a value, or an unknown one; the keys
                      are cidr, cidrs, endPort, except, peer, port, protocol
                    rule: 'size(dyn(self)) == (has(self.cidr) ? 1 : 0) + (has(self.cidrs)
                      ? 1 : 0) + (has(self.endPort) ? 1 : 0) + (has(self.except) ?
                      1 : 0) + (has(self.peer) ? 1 : 0) + (has(self.port) ? 1 : 0)
                      + (has(self.protocol) ? 1 : 0)'
                maxItems: 64
                type: array
                x-kubernetes-validations:
                - message: is empty and would match nothing; [{}] matches all traffic
                  rule: size(self) > 0
              ingress:
                description: Connections to the VMs, in at most 64 rules. The rule
                  {} matches all.
                items:
                  description: PolicyRule matches connections with some peers.
                  properties:
                    cidr:
                      description: The peers' prefix. Defaults to all addresses of
                        both families.
                      maxLength: 49
                      nullable: true
                      type: string
                      x-kubernetes-validations:
                      - message: must be a prefix without host bits, such as 10.10.0.0/24
                          or 2001:db8::/64; write one address with /32 or /128
                        rule: isCIDR(self) && cidr(self) in [cidr(self).masked()]
                    cidrs:
                      description: Several prefixes in place of cidr, at most 10,000
                        in a policy. A plain address stands for itself, unless its
                        last byte is 0. The status reports an invalid entry.
                      items:
                        maxLength: 49
                        minLength: 1
                        type: string
                      maxItems: 10000
                      minItems: 1
                      nullable: true
                      type: array
                    endPort:
                      description: The end of a range that starts at port.
                      format: int32
                      maximum: 65535
                      minimum: 1
                      type: integer
                    except:
                      description: The peers that the rule leaves to later policies
                        and to the groups. At most 64 prefixes. With cidrs, they may
                        cover whole entries or none, but must leave an address.
                      items:
                        maxLength: 49
                        type: string
                        x-kubernetes-validations:
                        - message: must be a prefix without host bits, such as 10.10.0.0/24
                            or 2001:db8::/64; write one address with /32 or /128
                          rule: isCIDR(self) && cidr(self) in [cidr(self).masked()]
                      maxItems: 64
                      nullable: true
                      type: array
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
                          description: The peers' namespaces. {} selects all.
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
                        sameNamespace:
                          description: 'In place of namespaceSelector: the namespace
                            of the VM to which the rule applies.'
                          nullable: true
                          type: boolean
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
                            with some labels, which their teams can change.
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
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-validations:
                      - message: 'set either namespaceSelector or sameNamespace: true,
                          and leave the other out'
                        rule: has(self.namespaceSelector) != has(self.sameNamespace)
                          && (!has(self.sameNamespace) || self.sameNamespace)
                      - message: has a key without a value, or an unknown one; the
                          keys are namespaceSelector, sameNamespace, vmSelector
                        rule: 'size(dyn(self)) == (has(self.namespaceSelector) ? 1
                          : 0) + (has(self.sameNamespace) ? 1 : 0) + (has(self.vmSelector)
                          ? 1 : 0)'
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
                      description: The protocol. ICMP includes ICMPv6, and VRRP includes
                        CARP. Defaults to all.
                      maxLength: 32
                      nullable: true
                      type: string
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-validations:
                  - fieldPath: .port
                    message: needs the protocol TCP, UDP or SCTP
                    rule: '!has(self.port) || has(self.protocol) && self.protocol
                      in [''TCP'', ''UDP'', ''SCTP'']'
                  - fieldPath: .endPort
                    message: needs a port that is not greater
                    rule: '!has(self.endPort) || has(self.port) && self.port <= self.endPort'
                  - fieldPath: .except
                    message: must be smaller prefixes within cidr
                    rule: '!has(self.except) || !has(self.cidr) || !isCIDR(self.cidr)
                      || self.except.all(e, !isCIDR(e) || cidr(self.cidr).containsIP(cidr(e).ip())
                      && cidr(e).prefixLength() > cidr(self.cidr).prefixLength())'
                  - fieldPath: .cidrs
                    message: excludes cidr
                    rule: '!has(self.cidrs) || !has(self.cidr)'
                  - fieldPath: .peer
                    message: excludes cidr, cidrs and except
                    rule: '!has(self.peer) || !has(self.cidr) && !has(self.cidrs)
                      && !has(self.except)'
                  - message: has a key without a value, or an unknown one; the keys
                      are cidr, cidrs, endPort, except, peer, port, protocol
                    rule: 'size(dyn(self)) == (has(self.cidr) ? 1 : 0) + (has(self.cidrs)
                      ? 1 : 0) + (has(self.endPort) ? 1 : 0) + (has(self.except) ?
                      1 : 0) + (has(self.peer) ? 1 : 0) + (has(self.port) ? 1 : 0)
                      + (has(self.protocol) ? 1 : 0)'
                maxItems: 64
                type: array
                x-kubernetes-validations:
                - message: is empty and would match nothing; [{}] matches all traffic
                  rule: size(self) > 0
              log:
                description: Which connections of the selected VMs are logged, whichever
                  policy or group decides them. Defaults to none.
                enum:
                - Denied
                - All
                type: string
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
                description: The namespaces of the VMs. {} selects all.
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
              priority:
                description: From 0 to 999. Of the policies that match a connection
                  the lowest decides. In a tie Deny goes first, then Pass.
                format: int32
                maximum: 999
                minimum: 0
                type: integer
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
                description: Narrows the policy to the VMs and attached pods with
                  some labels, which their teams can change. Defaults to all.
                nullable: true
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
            - action
            - namespaceSelector
            - priority
            type: object
            x-kubernetes-validations:
            - message: set ingress or egress; the rule {} matches all traffic of its
                direction
              rule: has(self.ingress) || has(self.egress)
            - message: 'vmSelector has no value: give it one, or remove it to select
                all VMs'
              rule: 'size(dyn(self)) == (has(self.action) ? 1 : 0) + (has(self.egress)
                ? 1 : 0) + (has(self.ingress) ? 1 : 0) + (has(self.log) ? 1 : 0) +
                (has(self.namespaceSelector) ? 1 : 0) + (has(self.priority) ? 1 :
                0) + (has(self.vmSelector) ? 1 : 0)'
          status:
            default:
              observedGeneration: -1
            description: Whether the policy is in effect, and what it does not cover.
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
              lastValid:
                description: 'While the spec is invalid: the JSON of the version that
                  stays in effect. kvnet reads it if its store is lost.'
                maxLength: 1048576
                type: string
              observedGeneration:
                description: The generation that the status describes. It is -1 until
                  kvnet has seen the object.
                format: int64
                type: integer
              ports:
                description: The number of VM interfaces to which the policy applies.
                format: int32
                type: integer
              uncoveredVMs:
                description: 'The first 16 selected VMs that have interfaces where
                  the policy does not apply: outside kvnet, or in a plain Network.'
                items:
                  maxLength: 317
                  type: string
                maxItems: 16
                type: array
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}
