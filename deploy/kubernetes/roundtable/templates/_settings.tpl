{{- /* The settings as a YAML list of flags. A list repeats its flag. */}}
{{- define "roundtable.settings" -}}
{{- $settings := .Values.settings | default dict }}
{{- if and (get $settings "ops-tls") (not .Values.tls.clients) }}
{{- fail "settings.ops-tls uses the certificate for clients: set tls.clients" }}
{{- end }}
{{- /* The extension keeps the log apart from the node's own files. */}}
{{- if not (regexMatch `^(-|none|/data/[^/]+\.(log|jsonl))?$` (get $settings "audit-log" | default "")) }}
{{- fail "settings.audit-log must be \"-\" (the pod's log), none, /data/NAME.log or /data/NAME.jsonl: only /data is writable" }}
{{- end }}
{{- range $setting, $value := $settings }}
{{- if and (has $setting (list "audit-log" "identity-store")) (eq (toString $value | trim) "") }}
{{- fail (printf "settings.%s is empty, which nodes refuse: give it a value, or remove it" $setting) }}
{{- end }}
{{- range ternary $value (list $value) (kindIs "slice" $value) }}
{{- /* Helm reads numbers as floats, and %v would print a million as 1e+06. */}}
- {{ printf "--%s=%s" $setting (ternary . (toJson .) (kindIs "string" .)) | quote }}
{{- end }}
{{- end }}
{{- end }}

{{- define "roundtable.opsScheme" -}}
{{- if and .Values.tls.clients (dig "ops-tls" true (.Values.settings | default dict)) }}https{{ else }}http{{ end }}
{{- end }}

{{- /* The name to verify when a pod is called directly: certificates rarely name pods. */}}
{{- define "roundtable.serverName" -}}
{{- .Values.tls.serverName | default (printf "%s.%s" (include "roundtable.fullname" .) .Release.Namespace) }}
{{- end }}
