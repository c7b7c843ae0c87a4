# A team's dual-stack network, with a Service that clients outside reach over both families (docs/tasks/ipv6.md).
# First add to provider-network.yaml:
#   cidr6: 2001:db8::/64                  # the upstream router is its first address
#   routedPrefixes: [2001:db8:100::/48]   # what the teams' networks get
apiVersion: kvnet.io/v1alpha1
kind: Network
metadata: {name: shop}
spec:
  cidr: 10.30.0.0/24
  cidr6From: outside # or `cidr6: auto` for a prefix that stays inside
---
apiVersion: kvnet.io/v1alpha1
kind: Router
metadata: {name: shop}
spec:
  networks: [shop]
  external: outside
  routeExternal6: true # status.upstreamRoutes has the route that the upstream router needs
---
apiVersion: kvnet.io/v1alpha1
kind: SecurityGroup
metadata: {name: shop}
spec:
  vmSelector:
    matchLabels: {app: shop}
  ipFamilies: [IPv4, IPv6]
  ingress:
  - {protocol: TCP, port: 8080}
---
apiVersion: v1
kind: Service
metadata: {name: shop}
spec:
  type: LoadBalancer
  loadBalancerClass: kvnet.io/lb
  allocateLoadBalancerNodePorts: false
  ipFamilyPolicy: PreferDualStack
  selector: {app: shop}
  ports: [{port: 80, targetPort: 8080}]
