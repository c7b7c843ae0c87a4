# Made by `make generate` of openapi/internal/crd/kinds.yaml and the types of northbound/api.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: floatingips.kubevirt.io
spec:
  group: kubevirt.io
  names:
    categories:
      - kvnet
    kind: FloatingIP
    listKind: FloatingIPList
    plural: floatingips
    shortNames:
      - fip
    singular: floatingip
  scope: Cluster
  versions:
    - additionalPrinterColumns:
        - jsonPath: .status.conditions[?(@.type=="Ready")].status
          name: Ready
          type: string
        - jsonPath: .status.conditions[?(@.type=="Degraded")].reason
          name: Degraded
          type: string
        - description: The external address.
          jsonPath: .spec.floatingIp
          name: Floating-IP
          type: string
        - description: The address that it forwards to.
          jsonPath: .spec.fixedIp
          name: Fixed-IP
          type: string
        - jsonPath: .spec.routerName
          name: Router
          type: string
        - jsonPath: .spec.vmName
          name: VM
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
          description: A FloatingIP is an external address that forwards to a VM or to a load balancer.
          properties:
            apiVersion:
              type: string
            kind:
              type: string
            metadata:
              type: object
            spec:
              properties:
                fixedIp:
                  anyOf:
                    - format: ipv4
                    - format: ipv6
                  description: 'The address of the VM, or the VIP of the load balancer, that the floating IP forwards to. Example: 192.0.2.10'
                  x-kubernetes-int-or-string: true
                floatingIp:
                  anyOf:
                    - format: ipv4
                    - format: ipv6
                  description: 'The external address. Example: 203.0.113.20'
                  x-kubernetes-int-or-string: true
                id:
                  description: 'The unique id of the floating IP. Example: fip-1'
                  minLength: 1
                  x-kubernetes-int-or-string: true
                networkName:
                  description: 'The networkId of the external network. Example: outside'
                  x-kubernetes-int-or-string: true
                podName:
                  description: 'The name of the VM''s pod. It does not affect forwarding. Example: virt-launcher-vm1'
                  x-kubernetes-int-or-string: true
                routerName:
                  description: 'The router of the VM''s or load balancer''s network. Example: edge'
                  x-kubernetes-int-or-string: true
                shareAddress:
                  description: 'Forward only the ports of the load balancer at fixedIp. Floating IPs of one router that all set this may have the same address, also the router''s external one. A port goes to the oldest that wants it. ONOS has no such field. Example: false'
                  x-kubernetes-preserve-unknown-fields: true
                vmName:
                  description: 'The VM that has fixedIp. Omit it for a load balancer. Example: vm1'
                  x-kubernetes-int-or-string: true
              required:
                - floatingIp
                - id
                - networkName
                - routerName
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
