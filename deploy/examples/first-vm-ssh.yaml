# Opens SSH of the VM of first-vm.yaml on a port of every node. The VM needs your key: see docs/tasks/ssh.md.
apiVersion: kvnet.io/v1alpha1
kind: SecurityGroup
metadata: {name: ssh}
spec:
  vmSelector:
    matchLabels: {vm.kubevirt.io/name: vm1}
  ingress:
  - {protocol: TCP, port: 22, cluster: true}
  - {network: app}   # a group replaces the default, which admits the VM's own network
---
apiVersion: v1
kind: Service
metadata: {name: ssh}
spec:
  type: NodePort
  selector: {vm.kubevirt.io/name: vm1}
  ports: [{port: 22}]
