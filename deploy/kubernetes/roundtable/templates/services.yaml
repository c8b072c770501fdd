{{- $name := include "roundtable.fullname" . }}
# For clients.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "roundtable.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "roundtable.selector" . | nindent 4 }}
  ports: [{name: api, port: {{ .Values.service.port }}, targetPort: api}{{ with include "roundtable.routingPort" . }}, {name: routing, port: {{ . }}, targetPort: routing}{{ end }}]
---
{{- with .Values.regionsService }}
{{- if and (has .type (list "LoadBalancer" "NodePort")) (ne (include "roundtable.peerTransport" $) "mTLS") (not .allowPlaintext) }}
{{- fail (printf "regionsService.type %s exposes the peer port, where anyone can read and change all data unless mTLS is required: use peerSecurity=required without tls.mixed, or set regionsService.allowPlaintext=true if only trusted networks reach it" .type) }}
{{- end }}
{{- end }}
# For other regions.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-regions
  labels: {{- include "roundtable.labels" . | nindent 4 }}
  {{- with .Values.regionsService.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.regionsService.type }}
  # A node with strong tables becomes ready only after other regions have reached it.
  publishNotReadyAddresses: true
  selector: {{- include "roundtable.selector" . | nindent 4 }}
  ports: [{name: peer, port: 7000, targetPort: peer}]
---
# How nodes find each other, before any of them is ready, and Prometheus finds them.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  labels:
    {{- include "roundtable.labels" . | nindent 4 }}
    app.kubernetes.io/component: nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "roundtable.selector" . | nindent 4 }}
  ports:
    - {name: peer, port: 7000, targetPort: peer}
    - {name: gossip, port: 7001, targetPort: gossip}
    - {name: gossip-udp, port: 7001, targetPort: gossip-udp, protocol: UDP}
    - {name: operations, port: 8080, targetPort: operations}
