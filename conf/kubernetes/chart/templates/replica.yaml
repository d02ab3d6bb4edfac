{{- $ := merge (dict "component" "replica") . }}
{{- $name := printf "%s-replica" (include "pegasus.name" $) }}
{{- $grace := int .Values.replica.terminationGracePeriodSeconds }}
{{- $zones := .Values.zones | default (list "") }}
{{- if mod .Values.replica.count (len $zones) }}{{ fail "replica.count must be a multiple of the number of zones" }}{{ end }}
{{- /* Removing a StatefulSet would stop its servers without moving their data. */}}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
{{- $labels := .spec.selector.matchLabels | default dict }}
{{- if and (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) (eq (get $labels "app.kubernetes.io/component") "replica") (not (has (get $labels "pegasus/zone") $zones)) }}
{{- fail (printf "this change of zones would remove the StatefulSet %s; decommission its servers and delete it first" .metadata.name) }}
{{- end }}
{{- end }}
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
    - {name: client, port: 34801}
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
{{- if .Values.redis.enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "pegasus.name" $ }}-redis
  labels: {{- include "pegasus.labels" $ | nindent 4 }}
  {{- with .Values.redis.serviceAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.redis.serviceType }}
  selector: {{- include "pegasus.labels" $ | nindent 4 }}
  ports:
    - {name: redis, port: 6379, targetPort: redis}
{{- end }}
{{- range $zone := $zones }}
{{- $ := merge (dict "zone" $zone) $ }}
{{- $set := join "-" (compact (list $name $zone)) }}
{{- if gt (len $set) 52 }}{{ fail (printf "the name %s has more than 52 characters; shorten the release name" $set) }}{{ end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $set }}
  labels: {{- include "pegasus.set.labels" $ | nindent 4 }}
data:
  replica.toml: |
    {{- include "pegasus.replica.toml" $ | nindent 4 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $set }}
  labels: {{- include "pegasus.set.labels" $ | nindent 4 }}
spec:
  serviceName: {{ $name }}
  replicas: {{ div $.Values.replica.count (len $zones) }}
  # Partitions need several servers. Updates still go from pod to pod.
  podManagementPolicy: Parallel
  # Time for a server to return to service before the next one is restarted.
  minReadySeconds: 10
  {{- if $zone }}
  # The sets of all zones would be updated at once, and with them all replicas of a partition.
  updateStrategy: {type: OnDelete}
  {{- end }}
  selector:
    matchLabels: {{- include "pegasus.set.labels" $ | nindent 6 }}
  template:
    metadata: {{- include "pegasus.pod.metadata" $ | nindent 6 }}
    spec:
      {{- include "pegasus.pod" $ | nindent 6 }}
      terminationGracePeriodSeconds: {{ $grace }}
      containers:
        - name: replica
          command: [pegasus-replica, --config, /etc/pegasus/replica.toml]
          {{- include "pegasus.container" $ | nindent 10 }}
          # Other servers take the partitions over before this one stops, so that clients notice
          # nothing. It waits while too few others are up to date, unless they all stop. After the
          # restart the server returns to service by itself.
          lifecycle:
            preStop:
              exec:
                command:
                  - sh
                  - -c
                  - exec timeout {{ sub $grace 60 }} pegasus-shell drain --stopping --yes "${POD_NAME}.{{ include "pegasus.domain" $ }}:34801"
          ports:
            - {name: client, containerPort: 34801}
            - {name: copies, containerPort: 24801}
            {{- if $.Values.redis.enabled }}
            - {name: redis, containerPort: 6379}
            - {name: sentinel, containerPort: 26379}
            {{- end }}
          volumeMounts:
            {{- include "pegasus.mounts" $ | nindent 12 }}
            {{- range $i := until (int $.Values.replica.disks) }}
            - {name: disk{{ add1 $i }}, mountPath: /var/lib/pegasus/disk{{ add1 $i }}}
            {{- end }}
      volumes:
        - name: configuration
          configMap: {name: {{ $set }}}
        {{- include "pegasus.volumes" $ | nindent 8 }}
  volumeClaimTemplates:
    {{- range $i := until (int $.Values.replica.disks) }}
    {{- include "pegasus.claim" (dict "name" (printf "disk%d" (add1 $i)) "size" $.Values.replica.disk "class" $.Values.replica.storageClass) | nindent 4 }}
    {{- end }}
{{- end }}
