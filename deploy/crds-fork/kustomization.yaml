# deploy/crds for a cluster in which a fork of ONOS has defined the kind FloatingIp. The API server lets nobody change a kind.
resources: [../crds]
patches:
- target: {kind: CustomResourceDefinition, name: floatingips.kubevirt.io}
  patch: |
    - {op: replace, path: /spec/names/kind, value: FloatingIp}
    - {op: replace, path: /spec/names/listKind, value: FloatingIpList}
