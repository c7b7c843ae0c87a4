nodes:
  - {hostname: w1, managementIp: 192.0.2.11, dataIp: 10.0.0.11, enableGateway: true,
     gatewayBridgeName: outside, phyIntfs: [{network: outside, intf: eth2}]}
  - {hostname: w2, managementIp: 192.0.2.12, dataIp: 10.0.0.12, enableGateway: true,
     gatewayBridgeName: outside, phyIntfs: [{network: outside, intf: eth2}]}
networks:
  - {name: outside, type: FLAT, cidr: 172.16.0.0/24,
     ipPool: {start: 172.16.0.100, end: 172.16.0.149}}
