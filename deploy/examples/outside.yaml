# The network outside, and the router that leads there. The router needs the chart's value crds.onosKinds.
#
# A NetworkAttachmentDefinition with the annotation network-config is a network of kvnet. No VM is
# in this one, so it needs no spec.config. It has the name by which the gateways' annotations call
# the interface that leads there.
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata:
  name: outside
  annotations:
    network-config: >-
      {"type":"FLAT","mtu":1500,"cidr":"203.0.113.0/24","gatewayIp":"203.0.113.1",
      "ipPool":{"start":"203.0.113.200","end":"203.0.113.250"}}
---
apiVersion: kubevirt.io/v1
kind: VirtualRouter
metadata:
  name: edge
spec:
  name: edge
  mac: "02:00:00:00:01:01"                       # any that is unique; locally administered
  internal: [tenant-a]                           # of several, the VMs reach each other, too
  external: {network: outside, ip: 203.0.113.10}
  enableSnat: true                               # VMs go out with 203.0.113.10
  peerRouter: {ip: 203.0.113.1}                  # the next router; kvnet finds its MAC address
