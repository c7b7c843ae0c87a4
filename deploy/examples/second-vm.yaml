# A second VM in the Network of first-vm.yaml, to send traffic to and from.
apiVersion: kubevirt.io/v1
kind: VirtualMachine
metadata: {name: vm2}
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
