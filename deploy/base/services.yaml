# REST for clients in the cluster: http://kvnet.kvnet.svc:8181. Others use port 8181 of the nodes.
apiVersion: v1
kind: Service
metadata:
  name: kvnet
spec:
  selector: {app.kubernetes.io/name: kvnet}
  ports:
  - {name: rest, port: 8181, targetPort: rest}
  # A client reads at the server that it wrote to: another one may be a moment behind.
  sessionAffinity: ClientIP
---
# The addresses of all servers, by which they find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: kvnet-servers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: kvnet}
  ports:
  - {name: gossip, port: 8182, targetPort: gossip}
