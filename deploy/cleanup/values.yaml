# These have the names and defaults of deploy/chart, so pass the values that kvnet was installed with.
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
  cniBinDir: ""
  nodeSelector: {kubernetes.io/os: linux}
  tolerations:
  - {operator: Exists}
