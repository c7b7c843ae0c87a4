# A first VM that reaches the outside, on a cluster that was installed with nodeEgress=true. Any namespace can apply it.
apiVersion: kvnet.io/v1alpha1
kind: Network
metadata: {name: app}
spec:
  cidr: 10.10.0.0/24
  clusterIngress: true   # ordinary Services can reach the ports that a SecurityGroup opens to them
---
apiVersion: kvnet.io/v1alpha1
kind: Router
metadata: {name: edge}
spec: {networks: [app], external: node-egress}
---
apiVersion: kubevirt.io/v1
kind: VirtualMachine
metadata: {name: vm1}
spec:
  runStrategy: Always
  template:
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
          userData: |   # the VM has no password; `virtctl console` logs you in
            #cloud-config
            write_files:
            - path: /etc/systemd/system/serial-getty@.service.d/autologin.conf
              content: |
                [Service]
                ExecStart=
                ExecStart=-/sbin/agetty --autologin fedora --noclear %I $TERM
            runcmd: [systemctl daemon-reload, systemctl try-restart 'serial-getty@*']
