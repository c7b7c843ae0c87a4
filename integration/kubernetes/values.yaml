# The chart's values for the cluster script: every control plane node is a gateway to the hub.
gateways:
- {nodeSelector: {node-role.kubernetes.io/control-plane: ""}, network: outside, interface: eth1}
