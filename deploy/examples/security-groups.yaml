# What VMs may send and get. A VM without a group gets an address, and nothing else passes.
# Answers always pass.
apiVersion: kubevirt.io/v1
kind: SecurityGroup
metadata:
  name: usual
spec:
  id: usual
  name: usual
  rules:
  - {id: usual-out, securityGroupId: usual, direction: egress}
  - {id: usual-ping, securityGroupId: usual, direction: ingress, protocol: ICMP}
---
apiVersion: kubevirt.io/v1
kind: SecurityGroup
metadata:
  name: web
spec: {id: web, name: web}
---
# A rule can be an object of its own, too.
apiVersion: kubevirt.io/v1
kind: SecurityGroupRule
metadata:
  name: web-80
spec:
  id: web-80
  securityGroupId: web
  direction: ingress
  protocol: TCP
  portRangeMin: 80
  portRangeMax: 80
  remoteIpPrefix: 0.0.0.0/0
