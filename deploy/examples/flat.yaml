# The physical network itself, without a tag, and a VM there.
#
# "vlan":0 has to be there: without it the VM reaches all VLANs, such as that of vlan.yaml.
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata:
  name: lan
  annotations:
    network-config: >-
      {"type":"FLAT","mtu":1500,"cidr":"192.168.10.0/24","gatewayIp":"192.168.10.1","defaultRoute":true,
      "ipPool":{"start":"192.168.10.10","end":"192.168.10.99"},"dnses":["9.9.9.9"]}
spec:
  config: '{"cniVersion":"1.0.0","name":"lan","type":"ovs","bridge":"br-int","vlan":0,"mtu":1500}'
---
apiVersion: kubevirt.io/v1
kind: VirtualMachine
metadata:
  name: printer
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
          interfaces: [{name: lan, bridge: {}}]
      networks: [{name: lan, multus: {networkName: lan}}]
      volumes: [{name: system, containerDisk: {image: "quay.io/containerdisks/fedora:latest"}}]
