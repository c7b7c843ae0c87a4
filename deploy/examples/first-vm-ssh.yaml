# Forwards port 2222 of the router's address to SSH on the VM of first-vm.yaml. See docs/tasks/ssh.md.
apiVersion: kvnet.io/v1alpha1
kind: SecurityGroup
metadata: {name: ssh}
spec:
  vmSelector:
    matchLabels: {vm.kubevirt.io/name: vm1}
  ingress: [{protocol: TCP, port: 22}, {network: app}]
---
apiVersion: v1
kind: Service
metadata:
  name: ssh
  annotations: {kvnet.io/share-address: router}
spec:
  type: LoadBalancer
  loadBalancerClass: kvnet.io/lb
  allocateLoadBalancerNodePorts: false
  selector: {vm.kubevirt.io/name: vm1}
  ports: [{port: 2222, targetPort: 22}]
