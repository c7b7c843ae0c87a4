# All examples work together. Addresses and segment ids are examples, too: change them to yours.
# They need a gateway and its interfaces (docs/kubernetes.md).
resources:
- outside.yaml
- security-groups.yaml
- vxlan.yaml
- floating-ip.yaml
- load-balancer.yaml
- vlan.yaml
- flat.yaml
