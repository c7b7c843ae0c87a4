# A team's networks. Every namespace can apply this file unchanged, after provider-network.yaml.
apiVersion: kvnet.io/v1alpha1
kind: Network
metadata: {name: app}
spec: {cidr: 10.10.0.0/24}
---
apiVersion: kvnet.io/v1alpha1
kind: Network
metadata: {name: db}
spec: {cidr: 10.20.0.0/24}
---
apiVersion: kvnet.io/v1alpha1
kind: Router
metadata: {name: edge}
spec:
  networks: [app, db]
  external: outside
---
apiVersion: kvnet.io/v1alpha1
kind: SecurityGroup
metadata: {name: web}
spec:
  vmSelector:
    matchLabels: {app: web}
  ingress:
  - {protocol: TCP, port: 8080}
  - {protocol: ICMP}
---
apiVersion: kvnet.io/v1alpha1
kind: FloatingIP
metadata: {name: web-1}
spec: {vm: web-1}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  type: LoadBalancer
  loadBalancerClass: kvnet.io/lb
  allocateLoadBalancerNodePorts: false
  selector: {app: web}
  ports: [{port: 80, targetPort: 8080}]
