# The chart's values for the cluster script's nodes node1, node2 and so on: each runs a server, routers and VMs.
gateways:
- {nodeSelector: {kubernetes.io/os: linux}, network: outside, interface: br0, runVMs: true}
