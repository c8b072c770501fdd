{{- define "roundtable.name" -}}
{{- .Values.nameOverride | default .Chart.Name | trunc 63 | trimSuffix "-" }}
{{- end }}

{{- /* Shorter than a name may be: "-regions" and a pod's number come behind it. */}}
{{- define "roundtable.fullname" -}}
{{- $name := include "roundtable.name" . }}
{{- $full := ternary .Release.Name (printf "%s-%s" .Release.Name $name) (contains $name .Release.Name) }}
{{- .Values.fullnameOverride | default $full | trunc 50 | trimSuffix "-" }}
{{- end }}

{{- /* The name of cluster-wide objects. A namespace has no dot, so releases cannot collide. */}}
{{- define "roundtable.clusterName" -}}
{{ include "roundtable.fullname" . }}.{{ .Release.Namespace }}.roundtable
{{- end }}

{{- /* Not empty if cluster-wide objects are allowed. With --reuse-values the value may be missing. */}}
{{- define "roundtable.clusterResources" -}}
{{- if ne (toString .Values.clusterResources) "false" }}true{{ end }}
{{- end }}

{{- /* Not empty if the chart lets nodes read their zone from the API server. */}}
{{- define "roundtable.zoneRole" -}}
{{- if ne .Values.failureDomain "host" }}{{ include "roundtable.clusterResources" . }}{{ end }}
{{- end }}

{{- /* What is selected by stays as it is for ever. */}}
{{- define "roundtable.selector" -}}
app.kubernetes.io/name: {{ include "roundtable.name" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "roundtable.labels" -}}
{{ include "roundtable.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}

{{- define "roundtable.image" -}}
{{ .Values.image.repository }}:{{ required "image.tag: an image is required; make image builds one" .Values.image.tag }}
{{- end }}

{{- define "roundtable.secret" -}}
{{- .Values.credentials.secret | default (include "roundtable.fullname" .) }}
{{- end }}

{{- /* The Service port of the global endpoint, or nothing if it is disabled. The default never fails a release whose API has that port. */}}
{{- define "roundtable.routingPort" -}}
{{- $routing := .Values.routing | default dict }}
{{- $port := $routing.port | default 8001 | int }}
{{- $enabled := and .Values.remotes (ne $port (int .Values.service.port)) }}
{{- if kindIs "bool" $routing.enabled }}
{{- $enabled = $routing.enabled }}
{{- end }}
{{- if $enabled }}
{{- if eq $port (int .Values.service.port) }}
{{- fail "routing.port must differ from service.port" }}
{{- end }}
{{- $port }}
{{- end }}
{{- end }}

{{- /* What containers may do: nothing beyond what the program needs. */}}
{{- define "roundtable.confined" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: {drop: [ALL]}
{{- end }}
