# VMs for team.yaml. The label app: web gives a VM the security group and makes it a member of the Service.
apiVersion: kubevirt.io/v1
kind: VirtualMachine
metadata: {name: web-1}
spec:
  runStrategy: Always
  template:
    metadata:
      labels: {app: web}
    spec:
      domain:
        memory: {guest: 1Gi}
        devices:
          disks: [{name: system, disk: {bus: virtio}}, {name: init, disk: {bus: virtio}}]
          interfaces: [{name: app, bridge: {}}]
      networks: [{name: app, multus: {networkName: app}}]
      volumes:
      - {name: system, containerDisk: {image: "quay.io/containerdisks/fedora:latest"}}
      - name: init
        cloudInitNoCloud:
          userData: |
            #cloud-config
            runcmd: [systemd-run python3 -m http.server 8080]
---
apiVersion: kubevirt.io/v1
kind: VirtualMachine
metadata: {name: web-2}
spec:
  runStrategy: Always
  template:
    metadata:
      labels: {app: web}
    spec:
      domain:
        memory: {guest: 1Gi}
        devices:
          disks: [{name: system, disk: {bus: virtio}}, {name: init, disk: {bus: virtio}}]
          interfaces: [{name: app, bridge: {}}]
      networks: [{name: app, multus: {networkName: app}}]
      volumes:
      - {name: system, containerDisk: {image: "quay.io/containerdisks/fedora:latest"}}
      - name: init
        cloudInitNoCloud:
          userData: |
            #cloud-config
            runcmd: [systemd-run python3 -m http.server 8080]
---
apiVersion: kubevirt.io/v1
kind: VirtualMachine
metadata: {name: db-1}
spec:
  runStrategy: Always
  template:
    metadata:
      labels: {app: db}
    spec:
      domain:
        memory: {guest: 1Gi}
        devices:
          disks: [{name: system, disk: {bus: virtio}}]
          interfaces: [{name: db, bridge: {}}]
      networks: [{name: db, multus: {networkName: db}}]
      volumes:
      - {name: system, containerDisk: {image: "quay.io/containerdisks/fedora:latest"}}
