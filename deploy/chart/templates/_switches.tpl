{{/*
No upgrade restarts a switch, but Helm 4's --wait lasts until all pods of a DaemonSet have its template, even with
OnDelete. So under Helm 4 the template keeps its image, and a DaemonSet with outdated pods is left out of the release.
*/}}

{{/* The DaemonSet for which Helm would wait, as JSON. Without a ready pod it may have a wrong image, and does not count. */}}
{{- define "kvnet.awaitedSwitches" -}}
{{- $live := lookup "apps/v1" "DaemonSet" .Release.Namespace "kvnet-switch" }}
{{- if and (dig "status" "numberReady" 0 $live) (not (hasPrefix "v3." .Capabilities.HelmVersion.Version)) }}
{{- toJson $live }}
{{- else }}{}{{ end }}
{{- end }}

{{/* Empty unless kvnet's image has a digest, and the switch's is another image without a tag of its own. */}}
{{- define "kvnet.unpinnedSwitches" -}}
{{- $other := ne (dig "image" "repository" "" .Values.openvswitch) .Values.image.repository }}
{{- $ownTag := or (dig "image" "tag" "" .Values.openvswitch) (regexMatch ":[^/]+$" (dig "image" "repository" "" .Values.openvswitch)) }}
{{- if and $other (contains "@" .Values.image.tag) (not $ownTag) }}true{{ end }}
{{- end }}

{{- define "kvnet.switchImage" -}}
{{- $repository := dig "image" "repository" "" .Values.openvswitch }}
{{- $tag := dig "image" "tag" "" .Values.openvswitch }}
{{- $inherited := .Values.image.tag | default .Chart.AppVersion }}
{{- if include "kvnet.unpinnedSwitches" . }}
{{- $inherited = splitList "@" $inherited | first }}
{{- end }}
{{- $image := include "kvnet.imageReference" (list ($repository | default (printf "%s-openvswitch" .Values.image.repository)) ($tag | default $inherited)) }}
{{- if and (not $tag) (regexMatch ":[^/]+$" $repository) }}
{{- /* The repository has a tag or a digest already. */}}
{{- $image = $repository }}
{{- end }}
{{- with include "kvnet.awaitedSwitches" . | fromJson }}
{{- $live := (first .spec.template.spec.containers).image }}
{{- if and (not $tag) (or (not $repository) (hasPrefix (printf "%s:" $repository) $live)) }}
{{- $image = $live }}
{{- end }}
{{- end }}
{{- $image }}
{{- end }}

{{/* Takes a switch's pod spec, and prints the fields that depend on values. */}}
{{- define "kvnet.switchSettings" -}}
{{ list (.nodeSelector | default dict) .imagePullSecrets (pick (first .containers) "image" "imagePullPolicy" "args" "resources") | toJson }}
{{- end }}

{{/* Empty unless pods are outdated and the values change nothing. The resource policy keeps the DaemonSet meanwhile. */}}
{{- define "kvnet.omitSwitches" -}}
{{- with include "kvnet.awaitedSwitches" . | fromJson }}
{{- $outdated := lt (int .status.updatedNumberScheduled) (int .status.currentNumberScheduled) }}
{{- $settings := include "kvnet.switchPod" $ | fromYaml | include "kvnet.switchSettings" }}
{{- if and $outdated (eq $settings (include "kvnet.switchSettings" .spec.template.spec)) }}true{{ end }}
{{- end }}
{{- end }}

{{/*
Equal values must give the last release's pod spec, or Helm 4 waits for switches that nobody restarts.
An upgrade with --reuse-values has none of the defaults that v0.4.0 lacked, so they are repeated here.
*/}}
{{- define "kvnet.switchPod" -}}
{{- $switch := .Values.openvswitch }}
{{- $agents := .Values.agents }}
{{- $runDir := include "kvnet.customRunDir" . }}
{{- include "kvnet.pod" . }}
automountServiceAccountToken: false
priorityClassName: system-node-critical
nodeSelector: {{- toYaml ($switch.nodeSelector | default $agents.nodeSelector) | nindent 2 }}
tolerations: [{operator: Exists}]
containers:
- name: switch
  image: {{ include "kvnet.switchImage" . | quote }}
  imagePullPolicy: {{ .Values.image.pullPolicy }}
  args:
  - switch
  - {{ printf "--state-dir=%s" $agents.stateDir | quote }}
  {{- with $runDir }}
  # The CNI plugin trusts only a socket that was bound under the host's path.
  - {{ printf "--ovs-run-dir=%s" . | quote }}
  env: [{name: OVS_RUNDIR, value: {{ quote . }}}]
  {{- end }}
  resources: {{- toYaml ($switch.resources | default (dict "requests" (dict "cpu" "100m" "memory" "128Mi"))) | nindent 4 }}
  securityContext:
    runAsUser: 0
    allowPrivilegeEscalation: false
    readOnlyRootFilesystem: true
    # DAC_OVERRIDE is for finding a host's Open vSwitch that runs as another user. The kernel loads its modules itself.
    capabilities: {drop: [ALL], add: [NET_ADMIN, NET_RAW, SYS_NICE, DAC_OVERRIDE]}
    seccompProfile: {type: RuntimeDefault}
    seLinuxOptions: {type: spc_t, level: s0}
  volumeMounts:
  - {name: run, mountPath: {{ $runDir | default "/var/run/openvswitch" | quote }}}
  - {name: state, mountPath: {{ dir $agents.stateDir | quote }}}
  - {name: tun, mountPath: /dev/net/tun}
  - {name: tmp, mountPath: /tmp}
volumes:
- name: run
  hostPath: {path: {{ quote $agents.ovsRunDir }}, type: DirectoryOrCreate}
# It has the agent's certificate, and shows a database of the host's own Open vSwitch.
- name: state
  hostPath: {path: {{ dir $agents.stateDir | quote }}, type: DirectoryOrCreate}
# For the userspace datapath. KubeVirt needs it on every node too.
- name: tun
  hostPath: {path: /dev/net/tun}
- name: tmp
  emptyDir: {}
{{- end }}
