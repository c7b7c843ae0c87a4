# One address for two web servers, inside: 10.10.0.200, and outside: 203.0.113.12.
apiVersion: kubevirt.io/v1
kind: LoadBalancer
metadata:
  name: web
spec:
  name: web
  networkId: tenant-a
  vip: 10.10.0.200
  members: [10.10.0.12, 10.10.0.13]
  rules: [{protocol: TCP, portRangeMin: 80, portRangeMax: 80}]
  healthCheck: {type: HTTP} # a server that doesn't answer gets no new connections
---
apiVersion: kubevirt.io/v1
kind: FloatingIP
metadata:
  name: web
spec:
  id: web
  routerName: edge
  networkName: outside
  floatingIp: 203.0.113.12
  fixedIp: 10.10.0.200
---
apiVersion: kubevirt.io/v1
kind: VirtualMachine
metadata:
  name: web-2
spec:
  runStrategy: Always
  template:
    metadata:
      annotations:
        interfaces: '[{"network":"tenant-a","ipAddress":"10.10.0.12"}]'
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
---
apiVersion: kubevirt.io/v1
kind: VirtualMachine
metadata:
  name: web-3
spec:
  runStrategy: Always
  template:
    metadata:
      annotations:
        interfaces: '[{"network":"tenant-a","ipAddress":"10.10.0.13"}]'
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
