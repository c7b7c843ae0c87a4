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
        devices: {interfaces: [{name: app, bridge: {}}]}
      networks: [{name: app, multus: {networkName: app}}]
      volumes:
      - {name: system, containerDisk: {image: "quay.io/containerdisks/fedora:latest"}}
      - {name: init, cloudInitNoCloud: {userData: "#cloud-config\n{password: change-me, ssh_pwauth: true}"}}
