# As deploy/base, with REST over HTTPS. The secret kvnet-rest-tls (kubernetes.io/tls) has the
# certificate.
resources: [../base]
configMapGenerator:
- name: kvnet
  namespace: kvnet
  behavior: merge
  literals:
  - KVNET_REST_TLS_CERT=/etc/kvnet-rest-tls/tls.crt
  - KVNET_REST_TLS_KEY=/etc/kvnet-rest-tls/tls.key
patches:
- patch: |
    apiVersion: apps/v1
    kind: DaemonSet
    metadata: {name: kvnet, namespace: kvnet}
    spec:
      template:
        spec:
          containers:
          - name: kvnet
            livenessProbe: {httpGet: {scheme: HTTPS}}
            readinessProbe: {httpGet: {scheme: HTTPS}}
            volumeMounts:
            - {name: rest-tls, mountPath: /etc/kvnet-rest-tls, readOnly: true}
          volumes:
          - name: rest-tls
            secret: {secretName: kvnet-rest-tls, defaultMode: 0400}
