x-vm: &vm {networkId: app, securityGroups: [web]}
ports:
  - {<<: *vm, vmName: vm3, macAddress: "02:00:00:00:00:03", ipAddress: 10.10.0.13}
  - {<<: *vm, vmName: vm4, macAddress: "02:00:00:00:00:04", ipAddress: 10.10.0.14}
loadbalancers:
  - {name: shop, networkId: app, vip: 10.10.0.200, members: [10.10.0.13, 10.10.0.14],
     rules: [{protocol: TCP, portRangeMin: 80, portRangeMax: 80}]}
floating-ips:
  - {id: shop, routerName: edge, floatingIp: 172.16.0.151, fixedIp: 10.10.0.200}
