apiVersion: v1
kind: Service
metadata:
  name: kvnet
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kvnet.labels" . | nindent 4 }}
spec:
  selector: {app.kubernetes.io/name: kvnet}
  ports:
  - {name: rest, port: {{ .Values.ports.rest }}, targetPort: rest}
  # A client reads from the server that it wrote to, because another one may lag.
  sessionAffinity: ClientIP
---
# Servers and agents find the servers here, also before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: kvnet-servers
  namespace: {{ .Release.Namespace }}
  labels: {{- include "kvnet.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: kvnet}
  ports:
  - {name: gossip, port: {{ .Values.ports.gossip }}, targetPort: gossip}
