# These have the names of deploy/chart. An empty one is taken from the last installation in the namespace, and else from "defaults".
image:
  repository: ""
  tag: ""
  pullPolicy: ""
  pullSecrets: []
servers:
  dataDir: ""
agents:
  ovsRunDir: ""
  stateDir: ""
  cniBinDir: ""
  nodeSelector: {}
  tolerations: []

defaults:
  image:
    repository: localhost/kvnet
    tag: latest
    pullPolicy: IfNotPresent
    pullSecrets: []
  servers:
    dataDir: /var/lib/kvnet
  agents:
    ovsRunDir: /var/run/openvswitch
    stateDir: /var/lib/openvswitch/kvnet
    cniBinDir: /opt/cni/bin
    nodeSelector: {kubernetes.io/os: linux}
    tolerations:
    - {operator: Exists}
