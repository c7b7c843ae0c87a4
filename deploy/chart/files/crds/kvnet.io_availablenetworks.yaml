---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.23.0
  name: availablenetworks.kvnet.io
spec:
  group: kvnet.io
  names:
    categories:
    - kvnet-status
    kind: AvailableNetwork
    listKind: AvailableNetworkList
    plural: availablenetworks
    shortNames:
    - kanet
    singular: availablenetwork
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.subnets[0].cidr
      name: CIDR
      type: string
    - jsonPath: .status.subnets[0].gateway
      name: Gateway
      type: string
    - jsonPath: .status.external
      name: External
      type: boolean
    - jsonPath: .status.subnets[0].pool.start
      name: Pool-Start
      type: string
    - jsonPath: .status.subnets[0].pool.end
      name: Pool-End
      type: string
    - jsonPath: .status.subnets[0].usedPercent
      name: Used%
      type: integer
    - jsonPath: .status.mtu
      name: MTU
      priority: 1
      type: integer
    - jsonPath: .metadata.creationTimestamp
      name: Age
      priority: 1
      type: date
    - jsonPath: .status.floatingPool.start
      name: Floating-Start
      priority: 1
      type: string
    - jsonPath: .status.floatingPool.end
      name: Floating-End
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: AvailableNetwork is the ProviderNetwork of this name, which the
          namespace may use. kvnet writes it, and undoes any edit.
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
          status:
            description: The network, and how full it is.
            properties:
              external:
                description: If true, a Router can name the network as external. Otherwise
                  VMs can name it as networkName.
                type: boolean
              floatingPool:
                description: The addresses that FloatingIPs and Services get, instead
                  of those of the subnet's pool.
                properties:
                  end:
                    description: The last address.
                    format: ipv4
                    maxLength: 15
                    type: string
                  start:
                    description: The first address.
                    format: ipv4
                    maxLength: 15
                    type: string
                required:
                - end
                - start
                type: object
              grantedAddresses:
                description: The prefixes, inside which VMs may have allowedAddresses,
                  or Routers, FloatingIPs and Services may request an address.
                items:
                  maxLength: 49
                  type: string
                maxItems: 64
                type: array
              grantedMacs:
                description: The ranges, inside which VMs may have allowedMacs, and
                  a vendor's MAC or one of 52:54:00 as their own.
                items:
                  description: MACRange is a range of unicast MACs, both ends included.
                  properties:
                    end:
                      description: The last MAC.
                      maxLength: 17
                      pattern: ^[0-9a-fA-F]{2}(:[0-9a-fA-F]{2}){5}$
                      type: string
                    start:
                      description: The first MAC.
                      maxLength: 17
                      pattern: ^[0-9a-fA-F]{2}(:[0-9a-fA-F]{2}){5}$
                      type: string
                  required:
                  - end
                  - start
                  type: object
                maxItems: 64
                type: array
              ipv4Mode:
                description: 'If External, kvnet gives VMs no IPv4 addresses: they
                  have static ones, or use the network''s own DHCP server.'
                enum:
                - DHCP
                - External
                type: string
              mtu:
                description: The MTU.
                format: int32
                type: integer
              routedPrefixes:
                description: The prefixes, inside which a Router with routeExternal
                  may route Networks without NAT.
                items:
                  maxLength: 49
                  type: string
                maxItems: 256
                type: array
              subnets:
                description: The network's prefixes.
                items:
                  description: AvailableSubnet is a prefix of an AvailableNetwork.
                  properties:
                    cidr:
                      description: The prefix.
                      maxLength: 49
                      type: string
                    gateway:
                      description: The gateway address.
                      maxLength: 45
                      type: string
                    pool:
                      description: The addresses that kvnet allocates, to all namespaces
                        that may use the network.
                      properties:
                        end:
                          description: The last address.
                          maxLength: 45
                          type: string
                        start:
                          description: The first address.
                          maxLength: 45
                          type: string
                      type: object
                    usedPercent:
                      description: How full the pool is, rounded down to a multiple
                        of ten. It is 100 only if no address is free.
                      format: int32
                      type: integer
                  type: object
                maxItems: 2
                type: array
            type: object
        type: object
    served: true
    storage: true
    subresources: {}
