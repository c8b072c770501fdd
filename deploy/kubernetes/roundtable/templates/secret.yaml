{{- with .Values.credentials }}
{{- if and .secret (or .profiles .gossipKey) }}
{{- fail "credentials: set either secret, or profiles and gossipKey, not both" }}
{{- else if not (or .secret .profiles) }}
{{- fail "credentials are required: set credentials.secret or credentials.profiles" }}
{{- else if not .secret }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "roundtable.fullname" $ }}
  labels: {{- include "roundtable.labels" $ | nindent 4 }}
stringData:
  credentials: |
    {{- range $profile, $key := .profiles }}
    [{{ $profile }}]
    aws_access_key_id = {{ $key.accessKeyId }}
    aws_secret_access_key = {{ $key.secretAccessKey }}
    {{- end }}
  {{- with .gossipKey }}
  gossip-key: {{ . | quote }}
  {{- end }}
{{- end }}
{{- end }}
