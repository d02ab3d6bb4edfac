{{/* The configuration files. All pods of a set share one; servers fill in ${NAME}. */}}

{{- define "pegasus.meta.toml" -}}
cluster_name = "{{ .Values.clusterName }}"

[node]
listen = "0.0.0.0:34601"
advertise = "${POD_NAME}.{{ include "pegasus.domain" . }}:34601"
raft_listen = "0.0.0.0:34611"
data_dir = "/var/lib/pegasus/data"
{{- with .Values.meta.node }}
{{ trim . }}
{{- end }}
{{- range $i := until (int .Values.meta.count) }}

[[peers]]
address = "{{ include "pegasus.name" $ }}-meta-{{ $i }}.{{ include "pegasus.domain" $ }}:34601"
raft = "{{ include "pegasus.name" $ }}-meta-{{ $i }}.{{ include "pegasus.domain" $ }}:34611"
{{- end }}
{{- range compact (list (include "pegasus.security" .) (include "pegasus.login" .) .Values.backup.config .Values.meta.config) }}

{{ trim . }}
{{- end }}
{{ end }}

{{- define "pegasus.replica.toml" -}}
cluster_name = "{{ .Values.clusterName }}"
metas = [
{{- range splitList "," (include "pegasus.metas" .) }}
  "{{ . }}",
{{- end }}
]

[node]
listen = "0.0.0.0:34801"
advertise = "${POD_NAME}.{{ include "pegasus.domain" . }}:34801"
data_dirs = [
{{- range $i := until (int .Values.replica.disks) }}
  "/var/lib/pegasus/disk{{ add1 $i }}/data",
{{- end }}
]
{{- if not (contains "shard_port_base" (.Values.replica.node | default "")) }}
shard_port_base = 24810
{{- end }}
{{- with .zone }}
zone = "{{ . }}"
{{- end }}
{{- with .Values.replica.node }}
{{ trim . }}
{{- end }}
{{- range compact (list (include "pegasus.security" .) (include "pegasus.login" .) (include "pegasus.redis" .) .Values.backup.config (include "pegasus.replica.config" .)) }}

{{ trim . }}
{{- end }}
{{ end }}

{{/* replica.config with a fixed copy port. TOML allows the header of a section only once. */}}
{{- define "pegasus.replica.config" -}}
{{- $config := .Values.replica.config | default "" }}
{{- $header := `(?m)^[ \t]*\[[ \t]*replication[ \t]*\].*$` }}
{{- $section := "[replication]\ntransfer_listen = \"0.0.0.0:24801\"" }}
{{- if regexMatch `(?m)^[ \t]*transfer_listen` $config }}
{{- $config }}
{{- else if regexMatch $header $config }}
{{- regexReplaceAllLiteral $header $config $section }}
{{- else }}
{{- printf "%s\n\n%s" (trim $config) $section }}
{{- end }}
{{- end }}

{{- define "pegasus.redis" -}}
{{- if .Values.redis.enabled -}}
[redis]
listen = "0.0.0.0:6379"
tables = {{ toJson .Values.redis.tables }}
{{- if not (regexMatch `sentinel_listen|sentinel_names\s*=\s*\[\s*\]` (.Values.redis.config | default "")) }}
sentinel_listen = "0.0.0.0:26379"
{{- end }}
{{ .Values.redis.config }}
{{- end }}
{{- end }}

{{- define "pegasus.security" -}}
{{- if ne .Values.tls.mode "off" -}}
[security]
tls = "{{ .Values.tls.mode }}"
certificate = "/etc/pegasus-tls/tls.crt"
key = "/etc/pegasus-tls/tls.key"
authorities = "/etc/pegasus-tls/ca.crt"
server_name = "{{ .Values.tls.serverName }}"
{{- end }}
{{- end }}

{{- define "pegasus.login" -}}
{{- if ne .Values.login.mode "off" -}}
{{- if eq .Values.tls.mode "off" }}{{ fail "login.mode needs tls.mode: the pods know each other by their certificate" }}{{ end -}}
[login]
mode = "{{ .Values.login.mode }}"
administrators = {{ toJson .Values.login.administrators }}
{{- end }}
{{- end }}
