apiVersion: v1
kind: Namespace
metadata:
  name: kvnet
  labels:
    # The servers use their hosts' network and a folder of theirs.
    pod-security.kubernetes.io/enforce: privileged
