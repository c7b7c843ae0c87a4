# Start here. The cluster's administrator offers the network outside to all namespaces, once.
# Put your own addresses in. Then each team applies team.yaml and team-vms.yaml (docs/reference/teams.md).
apiVersion: kvnet.io/v1alpha1
kind: ProviderNetwork
metadata: {name: outside}
spec:
  physicalNetwork: outside # as in the chart's value `gateways`
  cidr: 203.0.113.0/24     # the upstream router is the first address, unless `gateway` says otherwise
  pool: {start: 203.0.113.100, end: 203.0.113.199} # for routers and floating IPs: keep the nodes and the LAN's DHCP server out of it
  external: true
  namespaceSelector: {}
