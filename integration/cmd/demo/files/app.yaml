networks: [{name: app, cidr: 10.10.0.0/24, dedicatedBridge: false}]
routers: [{name: edge, internal: [app], external: outside, enableSnat: true, gateway: w2}]
security-groups:
  - name: web
    rules:
      - {direction: egress}
      - {direction: ingress, protocol: TCP, portRangeMin: 80, portRangeMax: 80}
ports:
  - {vmName: vm1, macAddress: "02:00:00:00:00:01", ipAddress: 10.10.0.11,
     networkId: app, securityGroups: [web]}
  - {vmName: vm2, macAddress: "02:00:00:00:00:02", ipAddress: 10.10.0.12,
     networkId: app, securityGroups: [web]}
