{{- with .Values.networkPolicy }}
{{- if .enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "roundtable.fullname" $ }}
  labels: {{- include "roundtable.labels" $ | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "roundtable.selector" $ | nindent 6 }}
  policyTypes: [Ingress{{ if .egress }}, Egress{{ end }}]
  {{- with .egress }}
  egress:
    - to:
        - podSelector:
            matchLabels: {{- include "roundtable.selector" $ | nindent 14 }}
    - ports: [{port: 53}, {port: 53, protocol: UDP}]
    {{- if include "roundtable.zoneRole" $ }}
    {{- with lookup "discovery.k8s.io/v1" "EndpointSlice" "default" "kubernetes" }}
    # The API server, by its endpoints: policies apply after a Service's address is translated.
    - to:
        {{- $bits := ternary 128 32 (eq .addressType "IPv6") }}
        {{- range .endpoints }}
        - ipBlock: {cidr: "{{ first .addresses }}/{{ $bits }}"}
        {{- end }}
      ports: [{port: {{ (first .ports).port }}}]
    {{- end }}
    {{- end }}
    {{- toYaml . | nindent 4 }}
  {{- end }}
  ingress:
    - ports: [{port: peer}, {port: gossip}, {port: gossip-udp, protocol: UDP}]
      from:
        - podSelector:
            matchLabels: {{- include "roundtable.selector" $ | nindent 14 }}
    - ports: [{port: api}{{ if include "roundtable.routingPort" $ }}, {port: routing}{{ end }}]
      {{- with .clients }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- with (include "roundtable.peers" $ | fromYaml).from }}
    - ports: [{port: peer}]
      from: {{- toYaml . | nindent 8 }}
    {{- end }}
    - ports: [{port: operations}]
      {{- with .operators }}
      from: {{- toYaml . | nindent 8 }}
        - podSelector:
            matchLabels: {roundtable/drain-check: {{ include "roundtable.fullname" $ | quote }}}
      {{- end }}
{{- end }}
{{- end }}
