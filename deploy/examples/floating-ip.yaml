# An address outside for the VM web-1: http://203.0.113.11 reaches it.
apiVersion: kubevirt.io/v1
kind: FloatingIP
metadata:
  name: web-1
spec:
  id: web-1
  routerName: edge
  networkName: outside
  floatingIp: 203.0.113.11
  vmName: web-1
  fixedIp: 10.10.0.11
