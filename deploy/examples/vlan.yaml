# A VLAN of the physical network that the nodes are in, and a VM there.
#
# In spec.config the bridge is br-int, and vlan is the segment id. The VM's gateway is the one that
# the VLAN has; with office in the router's list internal (outside.yaml) it is the router.
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata:
  name: office
  annotations:
    network-config: >-
      {"type":"VLAN","segmentId":"100","mtu":1500,"cidr":"192.168.100.0/24","gatewayIp":"192.168.100.1","defaultRoute":true,
      "ipPool":{"start":"192.168.100.10","end":"192.168.100.99"},"dnses":["9.9.9.9"]}
spec:
  config: '{"cniVersion":"1.0.0","name":"office","type":"ovs","bridge":"br-int","vlan":100,"mtu":1500}'
---
apiVersion: kubevirt.io/v1
kind: VirtualMachine
metadata:
  name: desk
spec:
  runStrategy: Always
  template:
    metadata:
      annotations:
        securityGroups: '["usual"]'
    spec:
      domain:
        memory: {guest: 1Gi}
        devices:
          disks: [{name: system, disk: {bus: virtio}}]
          interfaces: [{name: office, bridge: {}}]
      networks: [{name: office, multus: {networkName: office}}]
      volumes: [{name: system, containerDisk: {image: "quay.io/containerdisks/fedora:latest"}}]
