# A tunnel network (VXLAN; GRE and GENEVE are the same but for the type) with a web server.
#
# spec.config is for Multus and ovs-cni. Its bridge is br-int- and the segment id as six
# hexadecimal digits: 1000 is 0003e8. "vlan":0 has to be there: without it VMs reach all VLANs.
# The mtu leaves 50 bytes for VXLAN.
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata:
  name: tenant-a
  annotations:
    network-config: >-
      {"type":"VXLAN","segmentId":"1000","mtu":1450,"cidr":"10.10.0.0/24","gatewayIp":"10.10.0.1","defaultRoute":true,
      "ipPool":{"start":"10.10.0.10","end":"10.10.0.99"},"dnses":["9.9.9.9"]}
spec:
  config: '{"cniVersion":"1.0.0","name":"tenant-a","type":"ovs","bridge":"br-int-0003e8","vlan":0,"mtu":1450}'
---
apiVersion: kubevirt.io/v1
kind: VirtualMachine
metadata:
  name: web-1
spec:
  runStrategy: Always
  template:
    metadata:
      annotations:
        # Without this one kvnet takes an address of ipPool. floating-ip.yaml names this one.
        interfaces: '[{"network":"tenant-a","ipAddress":"10.10.0.11"}]'
        securityGroups: '["usual","web"]'
    spec:
      domain:
        memory: {guest: 1Gi}
        devices:
          disks: [{name: system, disk: {bus: virtio}}, {name: init, disk: {bus: virtio}}]
          interfaces: [{name: tenant-a, bridge: {}}]
      networks: [{name: tenant-a, multus: {networkName: tenant-a}}]
      volumes:
      - {name: system, containerDisk: {image: "quay.io/containerdisks/fedora:latest"}}
      - name: init
        cloudInitNoCloud:
          userData: |
            #cloud-config
            runcmd: [systemd-run python3 -m http.server 80]
