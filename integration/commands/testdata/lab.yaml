networks:
  - {networkId: front, name: front, type: VXLAN, segmentId: 1000, mtu: 1400, cidr: 10.10.1.0/24, gatewayIp: 10.10.1.1,
     defaultRoute: true, ipPool: {start: 10.10.1.10, end: 10.10.1.255}}
  - {networkId: back, name: flt, type: VLAN, segmentId: 102, mtu: 1500, cidr: 10.10.2.0/24, gatewayIp: 10.10.2.1,
     defaultRoute: true, ipPool: {start: 10.10.2.11, end: 10.10.2.50}}
  - {networkId: ext, name: external, type: FLAT, mtu: 1500, cidr: 172.16.0.0/24, gatewayIp: 172.16.0.1,
     defaultRoute: true, ipPool: {start: 172.16.0.100, end: 172.16.0.199}}
security-groups:
  - id: web
    name: web
    rules:
      - {id: out, securityGroupId: web, direction: egress}
      - {id: http, securityGroupId: web, direction: ingress, protocol: TCP, portRangeMin: 79, portRangeMax: 80}
routers:
  - {name: edge, mac: "fa:00:00:00:00:0a", enableSnat: true, internal: [front, back], gateway: gw1,
     external: {ip: 172.16.0.100, network: ext}, peerRouter: {ip: 172.16.0.1}}
ports:
  - {vmName: web1, networkId: front, macAddress: "fa:16:3e:00:00:01", ipAddress: 10.10.1.11, securityGroups: [web]}
  - {vmName: web2, networkId: front, macAddress: "fa:16:3e:00:00:02", ipAddress: 10.10.1.12, securityGroups: [web]}
  - {vmName: db1, networkId: back, macAddress: "fa:16:3e:00:00:03", ipAddress: 10.10.2.11, securityGroups: [web]}
  - {vmName: db2, networkId: back, macAddress: "fa:16:3e:00:00:04", ipAddress: 10.10.2.12, securityGroups: [web]}
loadBalancers:
  - {name: shop, networkId: front, vip: 10.10.1.250, members: [10.10.1.11, 10.10.1.12],
     rules: [{protocol: TCP, portRangeMin: 8000, portRangeMax: 8000, targetPort: 80}],
     healthCheck: {type: TCP, interval: 2, timeout: 2, unhealthyAfter: 3, healthyAfter: 1}}
floating-ips:
  - {id: shop-ip, routerName: edge, networkName: ext, floatingIp: 172.16.0.150, fixedIp: 10.10.1.250}
  - {id: db-ip, routerName: edge, networkName: ext, floatingIp: 172.16.0.151, fixedIp: 10.10.2.11, vmName: db1}
