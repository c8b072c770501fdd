{{- /*
Not empty if the installed release has more nodes than the values ask for. It is always empty under
"helm template". The ConfigMap still has the size while the StatefulSet is stopped with zero replicas.
*/}}
{{- define "roundtable.scalesDown" -}}
{{- $name := include "roundtable.fullname" . }}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "replicas" 0 }}
{{- $configured := lookup "v1" "ConfigMap" .Release.Namespace $name | dig "data" "expect" 0 }}
{{- if lt (int .Values.replicas) (ternary $configured $running (eq (int $running) 0) | int) }}true{{ end }}
{{- end }}
