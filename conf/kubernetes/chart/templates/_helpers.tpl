{{/* Names begin with that of the release. */}}
{{- define "pegasus.name" -}}
{{ .Release.Name | trunc 40 | trimSuffix "-" }}
{{- end }}

{{- define "pegasus.labels" -}}
app.kubernetes.io/name: pegasus
app.kubernetes.io/instance: {{ .Release.Name }}
app.kubernetes.io/component: {{ .component }}
{{- end }}

{{/* The labels that tell the pods of one StatefulSet from those of other zones. */}}
{{- define "pegasus.set.labels" -}}
{{ include "pegasus.labels" . }}
{{- with .zone }}
pegasus/zone: {{ quote . }}
{{- end }}
{{- end }}

{{/*
Domain of the pods of a headless service. The name is written in full because /etc/hosts of a pod has
its own one so: it is right from the first moment, when the DNS server may still know the address of
the pod before this one. Programs and shells fill in ${POD_NAMESPACE}.
*/}}
{{- define "pegasus.domain" -}}
{{ include "pegasus.name" . }}-{{ .component }}.${POD_NAMESPACE}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The meta servers, separated by commas. */}}
{{- define "pegasus.metas" -}}
{{- $meta := merge (dict "component" "meta") . }}
{{- range $i := until (int .Values.meta.count) }}
{{- if $i }},{{ end }}{{ include "pegasus.name" $meta }}-meta-{{ $i }}.{{ include "pegasus.domain" $meta }}:34601
{{- end }}
{{- end }}

{{/* The service account of the pods; empty for the default one. */}}
{{- define "pegasus.account" -}}
{{ (.Values.serviceAccount).name | default (ternary (include "pegasus.name" .) "" (eq true (.Values.serviceAccount).create)) }}
{{- end }}

{{/* What the pods of both sets have in common. */}}
{{- define "pegasus.pod" -}}
{{- with include "pegasus.account" . -}}
serviceAccountName: {{ . | quote }}
{{ end -}}
{{- with .Values.priorityClassName -}}
priorityClassName: {{ . | quote }}
{{ end -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ . }}
  {{- end }}
{{- end }}
{{- with merge (ternary dict (dict "topology.kubernetes.io/zone" .zone) (empty .zone)) .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- if and .Values.zones (not .zone) }}
topologySpreadConstraints:
  - topologyKey: topology.kubernetes.io/zone
    maxSkew: 1
    whenUnsatisfiable: DoNotSchedule
    labelSelector:
      matchLabels: {{- include "pegasus.labels" . | nindent 8 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
securityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
affinity:
  {{- if and .Values.zones (not .zone) }}
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms:
        - matchExpressions:
            - {key: topology.kubernetes.io/zone, operator: In, values: {{ toJson .Values.zones }}}
  {{- end }}
  podAntiAffinity:
    {{- if eq .Values.antiAffinity "required" }}
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels: {{- include "pegasus.labels" . | nindent 12 }}
    {{- else }}
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels: {{- include "pegasus.labels" . | nindent 14 }}
    {{- end }}
{{- end }}

{{/*
What their containers have in common. /version is answered as soon as a server serves, whatever its
peers do: no server is restarted for the fault of another one. But a meta server is ready only when it
votes and knows the leader: an update restarts the next one then, and of three never two are missing.
Their names resolve before, see publishNotReadyAddresses, so that they can find each other.
*/}}
{{- define "pegasus.container" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
env:
  - name: POD_NAME
    valueFrom: {fieldRef: {fieldPath: metadata.name}}
  - name: POD_NAMESPACE
    valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
  # For pegasus-shell. Kubernetes fills in $(NAME).
  - name: PEGASUS_METAS
    value: {{ include "pegasus.metas" . | replace "${POD_NAMESPACE}" "$(POD_NAMESPACE)" | quote }}
{{- $resources := (index .Values .component).resources | default dict }}
{{- if and (eq .component "replica") ($resources.requests).cpu (not ($resources.limits).cpu) }}
  # The server sizes itself by the CPU request, rounded up, instead of the CPUs of the host.
  - name: GOMAXPROCS
    valueFrom: {resourceFieldRef: {resource: requests.cpu, divisor: "1"}}
{{- end }}
{{- if ne .Values.tls.mode "off" }}
  - {name: PEGASUS_TLS_AUTHORITIES, value: /etc/pegasus-tls/ca.crt}
  - {name: PEGASUS_TLS_CERTIFICATE, value: /etc/pegasus-tls/tls.crt}
  - {name: PEGASUS_TLS_KEY, value: /etc/pegasus-tls/tls.key}
  - {name: PEGASUS_TLS_SERVER_NAME, value: {{ .Values.tls.serverName | quote }}}
{{- end }}
{{- with .Values.extraEnv }}
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- if or .Values.backup.secret .Values.extraEnvFrom }}
envFrom:
{{- with .Values.backup.secret }}
  - secretRef: {name: {{ . }}}
{{- end }}
{{- with .Values.extraEnvFrom }}
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
startupProbe:
  httpGet: {path: /version, port: client{{ include "pegasus.scheme" . }}}
  periodSeconds: 5
  timeoutSeconds: 5
  # An hour, for a long log to be replayed.
  failureThreshold: 720
readinessProbe:
  httpGet: {path: /ready, port: client{{ include "pegasus.scheme" . }}}
  periodSeconds: {{ if eq .component "meta" }}5{{ else }}1{{ end }}
  timeoutSeconds: 5
# Not /ready: a restart does not cure isolation.
livenessProbe:
  httpGet: {path: /version, port: client{{ include "pegasus.scheme" . }}}
  periodSeconds: 20
  timeoutSeconds: 10
  failureThreshold: 6
  # A server that does not answer has no partitions to hand over.
  terminationGracePeriodSeconds: 60
resources: {{- toYaml (index .Values .component).resources | nindent 2 }}
{{- end }}

{{/* The metadata of a pod. Users may replace the scrape annotations, but not the selector's labels. */}}
{{- define "pegasus.pod.metadata" -}}
{{- $scrape := dict "prometheus.io/scrape" "true" "prometheus.io/path" "/metrics" "prometheus.io/port" (ternary "34601" "34801" (eq .component "meta")) -}}
labels: {{- merge (include "pegasus.set.labels" . | fromYaml) (.Values.podLabels | default dict) | toYaml | nindent 2 }}
annotations:
  # A new configuration restarts the servers, one after the other.
  pegasus/configuration: {{ include (printf "pegasus.%s.toml" .component) . | sha256sum | trunc 16 | quote }}
  {{- merge dict (.Values.podAnnotations | default dict) $scrape | toYaml | nindent 2 }}
{{- end }}

{{/* A claim for a volume, from a dictionary with its name, size and class. */}}
{{- define "pegasus.claim" -}}
- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata:
    name: {{ .name }}
  spec:
    accessModes: [ReadWriteOnce]
    {{- with .class }}
    storageClassName: {{ . }}
    {{- end }}
    resources:
      requests:
        storage: {{ .size }}
{{- end }}

{{/* How the kubelet reaches the pages of servers. It checks no certificate. */}}
{{- define "pegasus.scheme" -}}
{{- if eq .Values.tls.mode "required" }}, scheme: HTTPS{{ end }}
{{- end }}

{{/* The shell keeps large imports and the files of backups that it verifies in /tmp. */}}
{{- define "pegasus.mounts" -}}
- {name: configuration, mountPath: /etc/pegasus, readOnly: true}
- {name: tmp, mountPath: /tmp}
{{- if ne .Values.tls.mode "off" }}
- {name: tls, mountPath: /etc/pegasus-tls, readOnly: true}
{{- end }}
{{- with .Values.extraVolumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "pegasus.volumes" -}}
- name: tmp
  emptyDir: {}
{{- if ne .Values.tls.mode "off" }}
- name: tls
  secret: {secretName: {{ .Values.tls.secret }}, defaultMode: 0440}
{{- end }}
{{- with .Values.extraVolumes }}
{{ toYaml . }}
{{- end }}
{{- end }}
