# The definitions of ONOS's five kinds. $ref names a model of REST.
- apiVersion: apiextensions.k8s.io/v1
  kind: CustomResourceDefinition
  metadata: {name: virtualrouters.kubevirt.io}
  spec:
    group: kubevirt.io
    scope: Cluster
    names: {kind: VirtualRouter, listKind: VirtualRouterList, plural: virtualrouters, singular: virtualrouter, shortNames: [vr], categories: [kvnet]}
    versions:
    - name: v1
      served: true
      storage: true
      subresources: {status: {}}
      additionalPrinterColumns:
      - &ready {name: Ready, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].status'}
      - &degraded {name: Degraded, type: string, jsonPath: '.status.conditions[?(@.type=="Degraded")].reason'}
      - {name: Gateway, type: string, jsonPath: .status.gateway, description: The node that is the router's gateway now.}
      - {name: External, type: string, jsonPath: .spec.external..ip, description: The router's external address.}
      - {name: Internal, type: string, jsonPath: .spec.internal, description: The networks that the router connects.}
      - &reason {name: Reason, type: string, priority: 1, jsonPath: '.status.conditions[?(@.type=="Ready")].reason'}
      - &message {name: Message, type: string, priority: 1, jsonPath: '.status.conditions[?(@.type=="Ready")].message'}
      - &age {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
      schema:
        openAPIV3Schema:
          description: A VirtualRouter connects networks with each other and with the outside.
          type: object
          required: [spec]
          properties:
            apiVersion: {type: string}
            kind: {type: string}
            metadata: {type: object}
            spec: {$ref: KubevirtRouter}
            status:
              description: The observed state of the router.
              type: object
              default: &unseen {observedGeneration: -1}
              properties:
                observedGeneration: &generation {type: integer, format: int64, description: The generation that the status describes. It is -1 until kvnet has seen the object.}
                gateway: {type: string, description: The node that is the router's gateway now.}
                peerMAC: {type: string, description: The MAC address of the upstream router.}
                conditions: &conditions
                  description: The condition Ready says whether the object works, and if not, why. Degraded says whether a part of it does not.
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [type]
                  items:
                    type: object
                    required: [type, status, lastTransitionTime, reason, message]
                    properties:
                      type: {type: string, maxLength: 316}
                      status: {type: string, enum: ["True", "False", Unknown]}
                      observedGeneration: {type: integer, format: int64, minimum: 0, description: The metadata.generation that the condition is about.}
                      lastTransitionTime: {type: string, format: date-time, description: When the status changed last.}
                      reason: {type: string, minLength: 1, maxLength: 1024, description: The reason in one word.}
                      message: {type: string, maxLength: 32768, description: The reason in a sentence.}

- apiVersion: apiextensions.k8s.io/v1
  kind: CustomResourceDefinition
  metadata: {name: floatingips.kubevirt.io}
  spec:
    group: kubevirt.io
    scope: Cluster
    names: {kind: FloatingIP, listKind: FloatingIPList, plural: floatingips, singular: floatingip, shortNames: [fip], categories: [kvnet]}
    versions:
    - name: v1
      served: true
      storage: true
      subresources: {status: {}}
      additionalPrinterColumns:
      - *ready
      - *degraded
      - {name: Floating-IP, type: string, jsonPath: .spec.floatingIp, description: The external address.}
      - {name: Fixed-IP, type: string, jsonPath: .spec.fixedIp, description: The address that it forwards to.}
      - {name: Router, type: string, jsonPath: .spec.routerName}
      - {name: VM, type: string, jsonPath: .spec.vmName}
      - *reason
      - *message
      - *age
      schema:
        openAPIV3Schema:
          description: A FloatingIP is an external address that forwards to a VM or to a load balancer.
          type: object
          required: [spec]
          properties:
            apiVersion: {type: string}
            kind: {type: string}
            metadata: {type: object}
            spec: {$ref: KubevirtFloatingIp}
            status: &status
              description: The observed state of the object.
              type: object
              default: *unseen
              properties: {observedGeneration: *generation, conditions: *conditions}

- apiVersion: apiextensions.k8s.io/v1
  kind: CustomResourceDefinition
  metadata: {name: loadbalancers.kubevirt.io}
  spec:
    group: kubevirt.io
    scope: Cluster
    names: {kind: LoadBalancer, listKind: LoadBalancerList, plural: loadbalancers, singular: loadbalancer, shortNames: [lb], categories: [kvnet]}
    versions:
    - name: v1
      served: true
      storage: true
      subresources: {status: {}}
      additionalPrinterColumns:
      - *ready
      - *degraded
      - {name: VIP, type: string, jsonPath: .spec.vip, description: The virtual address.}
      - {name: Network, type: string, jsonPath: .spec.networkId}
      - {name: Members, type: string, jsonPath: .spec.members, description: The addresses of the backend VMs., priority: 1}
      - *reason
      - *message
      - *age
      schema:
        openAPIV3Schema:
          description: A LoadBalancer is a virtual address whose connections are spread over VMs.
          type: object
          required: [spec]
          properties:
            apiVersion: {type: string}
            kind: {type: string}
            metadata: {type: object}
            spec: {$ref: KubevirtLoadBalancer}
            status: *status

- apiVersion: apiextensions.k8s.io/v1
  kind: CustomResourceDefinition
  metadata: {name: securitygroups.kubevirt.io}
  spec:
    group: kubevirt.io
    scope: Cluster
    names: {kind: SecurityGroup, listKind: SecurityGroupList, plural: securitygroups, singular: securitygroup, shortNames: [sg], categories: [kvnet]}
    versions:
    - name: v1
      served: true
      storage: true
      subresources: {status: {}}
      additionalPrinterColumns:
      - *ready
      - *degraded
      - {name: Group, type: string, jsonPath: .spec.name}
      - {name: Description, type: string, jsonPath: .spec.description, priority: 1}
      - *reason
      - *message
      - *age
      schema:
        openAPIV3Schema:
          description: A SecurityGroup defines the traffic that its VMs may receive and send.
          type: object
          required: [spec]
          properties:
            apiVersion: {type: string}
            kind: {type: string}
            metadata: {type: object}
            spec: {$ref: KubevirtSecurityGroup}
            status: &statusOfRules
              description: The observed state of the object.
              type: object
              default: *unseen
              properties:
                observedGeneration: *generation
                conditions: *conditions
                specWithBlanks:
                  type: string
                  description: The spec as JSON, with the blank keys of rules that kubectl apply has dropped. Those rules still admit nobody if the output of kubectl get is applied.

- apiVersion: apiextensions.k8s.io/v1
  kind: CustomResourceDefinition
  metadata: {name: securitygrouprules.kubevirt.io}
  spec:
    group: kubevirt.io
    scope: Cluster
    names: {kind: SecurityGroupRule, listKind: SecurityGroupRuleList, plural: securitygrouprules, singular: securitygrouprule, shortNames: [sgr], categories: [kvnet]}
    versions:
    - name: v1
      served: true
      storage: true
      subresources: {status: {}}
      additionalPrinterColumns:
      - *ready
      - *degraded
      - {name: Group, type: string, jsonPath: .spec.securityGroupId}
      - {name: Direction, type: string, jsonPath: .spec.direction}
      - {name: Protocol, type: string, jsonPath: .spec.protocol}
      - {name: From-Port, type: string, jsonPath: .spec.portRangeMin}
      - {name: To-Port, type: string, jsonPath: .spec.portRangeMax}
      - {name: Remote, type: string, jsonPath: .spec.remoteIpPrefix, description: The allowed peers.}
      - *reason
      - *message
      - *age
      schema:
        openAPIV3Schema:
          description: A SecurityGroupRule adds one rule to a SecurityGroup.
          type: object
          required: [spec]
          properties:
            apiVersion: {type: string}
            kind: {type: string}
            metadata: {type: object}
            spec: {$ref: KubevirtSecurityGroupRule}
            status: *statusOfRules
