# New clusters start with provider-network.yaml, team.yaml and team-vms.yaml (docs/reference/teams.md).
#
# This file lists the ONOS-style examples, which work together. Change addresses and segment ids to yours.
# They need a gateway and its interfaces (docs/tasks/kubernetes.md).
resources:
- outside.yaml
- security-groups.yaml
- vxlan.yaml
- floating-ip.yaml
- load-balancer.yaml
- vlan.yaml
- flat.yaml
