---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.23.0
  name: evpninstances.kvnet.io
spec:
  group: kvnet.io
  names:
    kind: EVPNInstance
    listKind: EVPNInstanceList
    plural: evpninstances
    shortNames:
    - kevpn
    singular: evpninstance
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.namespace
      name: Namespace
      type: string
    - jsonPath: .spec.vni
      name: VNI
      type: integer
    - jsonPath: .spec.routedPrefixes
      name: Routed-Prefixes
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: EVPNInstance grants a namespace a VNI of an EVPN fabric, or of
          another cluster. A Network or a Router there names it.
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
            description: The VNI, and who may use it.
            properties:
              namespace:
                description: The namespace that may use the VNI. Its oldest Network
                  or Router that names this instance has it.
                maxLength: 63
                pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                type: string
              routeTargets:
                description: The route targets that are exported and imported, such
                  as "64500:10100". At most 16. By default ASN:VNI is exported, and
                  any that ends in the VNI is imported.
                items:
                  maxLength: 21
                  pattern: ^[0-9]+(\.[0-9]+\.[0-9]+\.[0-9]+)?:[0-9]+$
                  type: string
                maxItems: 16
                type: array
              routedPrefixes:
                description: 'For a Router: the prefixes, inside which its Networks
                  take part in the VRF. At most 256. Defaults to none.'
                items:
                  maxLength: 49
                  type: string
                  x-kubernetes-validations:
                  - message: must be a prefix without host bits, such as 10.10.0.0/16;
                      write one address with /32 or /128
                    rule: isCIDR(self) && cidr(self) in [cidr(self).masked()]
                maxItems: 256
                type: array
              vni:
                description: 'The VNI: of layer 2 for a Network, and of layer 3 for
                  a Router.'
                format: int32
                maximum: 8388607
                minimum: 1
                type: integer
            required:
            - namespace
            - vni
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources: {}
