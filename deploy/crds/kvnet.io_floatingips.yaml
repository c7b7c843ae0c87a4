---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.23.0
  name: floatingips.kvnet.io
spec:
  group: kvnet.io
  names:
    categories:
    - kvnet
    - kvnet-team
    kind: FloatingIP
    listKind: FloatingIPList
    plural: floatingips
    shortNames:
    - kfip
    singular: floatingip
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
    - jsonPath: .status.externalAddress
      name: External-Address
      type: string
    - jsonPath: .status.address
      name: Address
      type: string
    - jsonPath: .spec.vm
      name: VM
      type: string
    - jsonPath: .status.router
      name: Router
      priority: 1
      type: string
    - jsonPath: .status.distribution.node
      name: Node
      priority: 1
      type: string
    - jsonPath: .status.distribution.reason
      name: Fallback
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
        description: FloatingIP is an external address that leads to a VM. It is kept
          while the VM is stopped, deleted or replaced.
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
            description: What the address leads to.
            properties:
              address:
                description: 'An address in network: that of a VM, a virtual address
                  of VMs, or the VIP of a Service.'
                format: ipv4
                maxLength: 15
                type: string
              externalAddress:
                description: A free address of the external network's pool, floatingPool
                  or grantedAddresses. By default kvnet chooses one.
                format: ipv4
                maxLength: 15
                type: string
              network:
                description: A Network of this namespace. With vm it chooses among
                  the VM's interfaces.
                maxLength: 253
                pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                type: string
              vm:
                description: A VM of this namespace.
                maxLength: 253
                pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                type: string
            type: object
            x-kubernetes-validations:
            - message: set either vm, or network and address
              rule: 'has(self.vm) ? !has(self.address) : has(self.network) && has(self.address)'
          status:
            default:
              observedGeneration: -1
            description: What kvnet has chosen, and whether the floating IP works.
            properties:
              address:
                description: The address that it leads to.
                format: ipv4
                maxLength: 15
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
              distribution:
                description: Which node answers for the address, if the external network
                  has distributedFloatingIps.
                properties:
                  node:
                    description: The node that answers for the address.
                    maxLength: 253
                    type: string
                  reason:
                    description: Why the Router's gateway answers, such as NodeNotGateway.
                      It is absent if the VM's own node does.
                    maxLength: 63
                    type: string
                type: object
              externalAddress:
                description: The floating IP.
                format: ipv4
                maxLength: 15
                type: string
              observedGeneration:
                description: The generation that the status describes. It is -1 until
                  kvnet has seen the object.
                format: int64
                type: integer
              router:
                description: The Router that serves it.
                maxLength: 253
                type: string
              vmStopped:
                description: True while its VM is stopped. It is then not Ready, but
                  nothing is wrong.
                type: boolean
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}
