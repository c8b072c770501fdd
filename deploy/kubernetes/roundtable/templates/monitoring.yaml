{{- $name := include "roundtable.fullname" . }}
{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels:
    {{- include "roundtable.labels" . | nindent 4 }}
    {{- with .Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "roundtable.selector" . | nindent 6 }}
      app.kubernetes.io/component: nodes
  endpoints:
    - port: operations
      interval: {{ .Values.serviceMonitor.interval }}
      authorization:
        credentials: {name: {{ include "roundtable.metricsSecret" . | quote }}, key: token}
      {{- if eq (include "roundtable.opsScheme" .) "https" }}
      scheme: https
      {{- with .Values.serviceMonitor.tlsConfig }}
      tlsConfig: {{- toYaml . | nindent 8 }}
      {{- else }}
      tlsConfig:
        serverName: {{ include "roundtable.serverName" . | quote }}
        # The certificate itself is trusted, because not every Secret has a ca.crt.
        ca: {secret: {name: {{ quote .Values.tls.clients }}, key: tls.crt}}
      {{- end }}
      {{- end }}
      # The labels that alerts and dashboard go by.
      relabelings:
        - {targetLabel: job, replacement: roundtable}
        - {targetLabel: region, replacement: {{ .Values.region }}}
        - {targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- if .Values.alerts.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels:
    {{- include "roundtable.labels" . | nindent 4 }}
    {{- with .Values.alerts.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- .Files.Get "files/alerts.yaml" | required "files/alerts.yaml is missing: it is a link within the repository" | nindent 2 }}
{{- end }}
{{- if .Values.dashboard.enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-dashboard
  labels:
    {{- include "roundtable.labels" . | nindent 4 }}
    {{- with .Values.dashboard.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
data:
  roundtable.json: |
    {{- .Files.Get "files/roundtable.json" | required "files/roundtable.json is missing: it is a link within the repository" | nindent 4 }}
{{- end }}
