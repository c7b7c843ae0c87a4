---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.23.0
  name: ports.kvnet.io
spec:
  group: kvnet.io
  names:
    categories:
    - kvnet-status
    kind: Port
    listKind: PortList
    plural: ports
    shortNames:
    - kport
    singular: port
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.network
      name: Network
      type: string
    - jsonPath: .status.state
      name: State
      type: string
    - jsonPath: .status.addresses[0]
      name: Address
      type: string
    - jsonPath: .status.externalAddresses[0]
      name: External-Address
      type: string
    - jsonPath: .status.mac
      name: MAC
      type: string
    - jsonPath: .status.node
      name: Node
      type: string
    - jsonPath: .status.securityGroups
      name: Security-Groups
      type: string
    - jsonPath: .status.guestAddresses[0]
      name: Guest-Address
      priority: 1
      type: string
    - jsonPath: .status.addresses[1]
      name: Address6
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      priority: 1
      type: date
    - jsonPath: .status.firewallPolicies
      name: Firewall-Policies
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Port is an interface of a VM or pod, named NAME.INTERFACE, or
          the VIP of a Service, named like it. kvnet writes it, and undoes any edit.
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
            description: The addresses, and what uses them.
            properties:
              addresses:
                description: 'The addresses in the network: that of IPv4, and then
                  that of IPv6.'
                items:
                  maxLength: 45
                  type: string
                maxItems: 64
                type: array
              allowedMacs:
                description: The virtual MACs, and those of machines inside the VM,
                  that kvnet has accepted.
                items:
                  maxLength: 17
                  type: string
                maxItems: 32
                type: array
              connections:
                description: The last 10 denied and 100 audited connections, one for
                  each service, newest first, if a group or policy has log or audit.
                  They change at most once a minute.
                items:
                  description: Connection is one that was denied, or that only a group
                    with audit allowed.
                  properties:
                    direction:
                      description: ingress or egress.
                      maxLength: 63
                      type: string
                    firewallPolicy:
                      description: The policy that denied it. Without one, no group
                        allowed it.
                      maxLength: 4096
                      type: string
                    peer:
                      description: The address of the latest peer.
                      maxLength: 45
                      type: string
                    peers:
                      description: Prefixes that cover all peers, if there are several.
                      items:
                        maxLength: 49
                        type: string
                      maxItems: 4
                      type: array
                    port:
                      description: The destination port. Audited TCP, UDP or SCTP
                        without one stands for the ports that the list has no room
                        for.
                      format: int32
                      type: integer
                    protocol:
                      description: The protocol's name or number.
                      maxLength: 63
                      type: string
                    securityGroup:
                      description: The group with audit that allowed it.
                      maxLength: 4096
                      type: string
                    time:
                      description: When it was last seen.
                      format: date-time
                      type: string
                    verdict:
                      description: deny or audit.
                      maxLength: 63
                      type: string
                  type: object
                maxItems: 110
                type: array
              conntrackZone:
                description: 'In an ONOS-style network, which has no status: the conntrack
                  zone of the VM''s connections.'
                type: integer
              declinedAddresses:
                description: The addresses that the VM has declined by DHCP, because
                  another machine in the network uses them.
                items:
                  maxLength: 45
                  type: string
                maxItems: 2
                type: array
              dnsName:
                description: The name under which the VMs of the network and of its
                  Router find the addresses.
                maxLength: 253
                type: string
              externalAddresses:
                description: The floating IPs that are forwarded to the addresses.
                items:
                  maxLength: 45
                  type: string
                maxItems: 64
                type: array
              firewallPolicies:
                description: The administrator's policies that apply, by name. One
                  from REST or a file is rest:NAME.
                items:
                  maxLength: 4096
                  type: string
                maxItems: 64
                type: array
              grantedAddresses:
                description: 'In a ProviderNetwork: the allowedAddresses that kvnet
                  has accepted.'
                items:
                  maxLength: 49
                  type: string
                maxItems: 256
                type: array
              guestAddresses:
                description: The addresses that the guest agent reports, if the interface
                  has no IPv4 address from kvnet.
                items:
                  maxLength: 45
                  type: string
                maxItems: 16
                type: array
              interface:
                description: The name of the VM's or pod's interface.
                maxLength: 4096
                type: string
              mac:
                description: The MAC. Without macAddress, kvnet chooses one, which
                  the interface keeps.
                maxLength: 17
                type: string
              network:
                description: The network, as in networkName.
                maxLength: 4096
                type: string
              node:
                description: The node that runs the VM.
                maxLength: 253
                type: string
              pod:
                description: The pod, if the Port is not a VM's.
                maxLength: 253
                type: string
              securityGroups:
                description: The groups that apply. default:ingress and default:egress
                  are the defaults that no group has replaced.
                items:
                  maxLength: 4096
                  type: string
                maxItems: 64
                type: array
              service:
                description: The Service whose VIP this is.
                maxLength: 63
                type: string
              state:
                description: Stopped, Starting, Running, Migrating, LinkDown, SwitchDown
                  or Unbound for a VM, and VIP for a Service. A stopped VM keeps its
                  addresses. With SwitchDown, the administrator must repair the node.
                maxLength: 63
                type: string
              vm:
                description: The VirtualMachine or VirtualMachineInstance.
                maxLength: 253
                type: string
            type: object
        type: object
    served: true
    storage: true
    subresources: {}
