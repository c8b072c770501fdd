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

{{- /*
The hooks at which the drain check runs, if any. A revision with drainedTo always has the check,
because a rollback to it passes the admission policy. An upgrade leaves it out if it is known to
remove no running pod.
*/}}
{{- define "roundtable.drainCheckHooks" -}}
{{- if not .Values.drainedTo }}
{{- if include "roundtable.scalesDown" . }}pre-upgrade,pre-rollback{{ end }}
{{- else if ne (toString .Values.verifyDrainedTo) "false" }}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "roundtable.fullname" .) }}
{{- if or (not $installed) (lt (int .Values.replicas) (dig "spec" "replicas" 0 $installed | int)) }}pre-upgrade,{{ end }}pre-rollback
{{- end }}
{{- end }}

{{- /*
The name of the drain check's pod. "helm template | kubectl apply" leaves the pod behind, and a pod
is immutable, so there the name changes with the values.
*/}}
{{- define "roundtable.drainCheckName" -}}
{{- $name := include "roundtable.fullname" . }}
{{- $name }}-drain-check
{{- if not (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) }}
{{- list .Chart.Version (omit .Values "credentials") | toJson | sha256sum | trunc 8 | printf "-%s" }}
{{- end }}
{{- end }}
