{{- $ := merge (dict "component" "meta") . }}
{{- $name := printf "%s-meta" (include "pegasus.name" $) }}
{{- /* The members are in the Raft state, so another count would end the quorum. The volumes outlive an uninstall. */}}
{{- $installed := ((lookup "v1" "ConfigMap" .Release.Namespace $name).data | default dict) }}
{{- $members := regexFindAll (printf `raft = "%s-\d+\.` $name) (get $installed "meta.toml") -1 | len }}
{{- $volumes := 0 }}
{{- range (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "").items }}
{{- if regexMatch (printf `^data-%s-\d+$` $name) .metadata.name }}{{ $volumes = add1 $volumes }}{{ end }}
{{- end }}
{{- if and (or $members $volumes) (ne (int .Values.meta.count) $members) (ne (int .Values.meta.count) (int $volumes)) }}
{{- fail (printf "meta.count cannot change from %d to %d: the meta servers would lose their majority" (or $members $volumes) (int .Values.meta.count)) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "pegasus.labels" $ | nindent 4 }}
data:
  meta.toml: |
    {{- include "pegasus.meta.toml" $ | nindent 4 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "pegasus.labels" $ | nindent 4 }}
spec:
  clusterIP: None
  # The servers need each other's names before they can be ready, and until they have stopped.
  publishNotReadyAddresses: true
  selector: {{- include "pegasus.labels" $ | nindent 4 }}
  ports:
    - {name: client, port: 34601}
    - {name: raft, port: 34611}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- include "pegasus.labels" $ | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "pegasus.labels" $ | nindent 6 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "pegasus.labels" $ | nindent 4 }}
spec:
  serviceName: {{ $name }}
  replicas: {{ .Values.meta.count }}
  # A group that was lost as a whole starts as a whole. Updates still go from pod to pod.
  podManagementPolicy: Parallel
  # Time for nodes and clients to find a server that is back. Some versions of Kubernetes do not wait
  # for it here, but all wait until the server is ready.
  minReadySeconds: 10
  selector:
    matchLabels: {{- include "pegasus.labels" $ | nindent 6 }}
  template:
    metadata: {{- include "pegasus.pod.metadata" $ | nindent 6 }}
    spec:
      {{- include "pegasus.pod" $ | nindent 6 }}
      # On SIGTERM a leader hands over to another server before it ends.
      terminationGracePeriodSeconds: 60
      containers:
        - name: meta
          command: [pegasus-meta, --config, /etc/pegasus/meta.toml]
          {{- include "pegasus.container" $ | nindent 10 }}
          ports:
            - {name: client, containerPort: 34601}
            - {name: raft, containerPort: 34611}
          volumeMounts:
            {{- include "pegasus.mounts" $ | nindent 12 }}
            - {name: data, mountPath: /var/lib/pegasus}
      volumes:
        - name: configuration
          configMap: {name: {{ $name }}}
        {{- include "pegasus.volumes" $ | nindent 8 }}
  volumeClaimTemplates:
    {{- include "pegasus.claim" (dict "name" "data" "size" .Values.meta.disk "class" .Values.meta.storageClass) | nindent 4 }}
