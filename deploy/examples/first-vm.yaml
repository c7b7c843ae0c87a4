# A first VM that reaches the outside, on a cluster that was installed with nodeEgress=true. Any namespace can apply it.
apiVersion: kvnet.io/v1alpha1
kind: Network
metadata: {name: app}
spec: {cidr: 10.10.0.0/24}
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
        devices: {interfaces: [{name: app, bridge: {}}]}
      networks: [{name: app, multus: {networkName: app}}]
      volumes:
      - {name: system, containerDisk: {image: "quay.io/containerdisks/fedora:latest"}}
      - {name: init, cloudInitNoCloud: {userData: "#cloud-config\n{password: change-me, ssh_pwauth: true}"}}
