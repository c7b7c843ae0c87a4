# A server belongs to its node: it has the node's name and address, which switches and the other
# servers know, and its data lie on the node's disk. So this is a DaemonSet. The pods of a
# StatefulSet can swap nodes, which would part them from their data, and volumes that move with
# them need a StorageClass.
#
# A node that comes back without its disk gets the data from the others. The server of one that is gone
# for good leaves the cluster when its Node is deleted.
#
# Reboot one of these nodes at a time: two of three servers must run. A PodDisruptionBudget cannot
# enforce that, because a drain skips the pods of a DaemonSet.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: kvnet
  labels: &labels {app.kubernetes.io/name: kvnet}
spec:
  selector:
    matchLabels: *labels
  # One server after the other: two of three have to be there.
  updateStrategy:
    rollingUpdate: {maxUnavailable: 1}
  minReadySeconds: 10
  template:
    metadata:
      labels: *labels
    spec:
      serviceAccountName: kvnet
      priorityClassName: system-cluster-critical
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      enableServiceLinks: false
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions: [{key: node-role.kubernetes.io/control-plane, operator: Exists}]
      tolerations:
      - {key: node-role.kubernetes.io/control-plane, operator: Exists, effect: NoSchedule}
      # The dedicated control planes of RKE2 and k3s.
      - {key: CriticalAddonsOnly, operator: Exists}
      containers:
      - name: kvnet
        image: localhost/kvnet:latest
        imagePullPolicy: IfNotPresent
        args: [server]
        env:
        - name: KVNET_NAME
          valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
        - name: KVNET_ADVERTISE
          valueFrom: {fieldRef: {fieldPath: status.hostIP}}
        envFrom:
        - configMapRef: {name: kvnet}
        ports:
        - {name: rest, containerPort: 8181}
        - {name: openflow, containerPort: 6653}
        - {name: metrics, containerPort: 9300}
        - {name: gossip, containerPort: 8182}
        - {name: gossip-udp, containerPort: 8182, protocol: UDP}
        - {name: store, containerPort: 8183}
        # A server that waits for the others, or for a majority, is alive and not ready.
        livenessProbe:
          httpGet: {path: /livez, port: rest}
          timeoutSeconds: 5
          failureThreshold: 6
        readinessProbe:
          httpGet: {path: /readyz, port: rest}
          periodSeconds: 5
          timeoutSeconds: 3
        resources:
          requests: {cpu: 200m, memory: 256Mi}
          limits: {memory: 2Gi}
        # Root, because the folder on the node is root's; without any of root's privileges.
        securityContext:
          runAsUser: 0
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
          seccompProfile: {type: RuntimeDefault}
          # The default type, container_t, may not write the host's directories. Ignored without SELinux.
          seLinuxOptions: {type: spc_t, level: s0}
        volumeMounts:
        - {name: data, mountPath: /var/lib/kvnet}
        - {name: secret, mountPath: /etc/kvnet, readOnly: true}
      volumes:
      - name: data
        hostPath: {path: /var/lib/kvnet, type: DirectoryOrCreate}
      - name: secret
        secret: {secretName: kvnet, defaultMode: 0400}
