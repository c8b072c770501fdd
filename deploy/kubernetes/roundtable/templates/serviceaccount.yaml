apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "roundtable.fullname" . }}
  labels: {{- include "roundtable.labels" . | nindent 4 }}
  {{- with (.Values.serviceAccount | default dict).annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: false
{{- if include "roundtable.zoneRole" . }}
{{- $name := include "roundtable.clusterName" . }}
---
# A node reads the zone label of its Node. RBAC cannot limit a pod to its own Node.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  labels: {{- include "roundtable.labels" . | nindent 4 }}
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}
  labels: {{- include "roundtable.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ include "roundtable.fullname" . | quote }}, namespace: {{ quote .Release.Namespace }}}
{{- end }}
