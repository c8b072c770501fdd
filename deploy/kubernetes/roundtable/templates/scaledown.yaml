{{- $name := include "roundtable.fullname" . }}
{{- $opsScheme := include "roundtable.opsScheme" . }}
{{- if and .Values.drainedTo (ne (int .Values.drainedTo) (int .Values.replicas)) }}
{{- fail (printf "drainedTo is %d but replicas is %d: set drainedTo=0, or drain the nodes that would go and set it to the number of replicas" (int .Values.drainedTo) (int .Values.replicas)) }}
{{- end }}
{{- if and (not .Values.drainedTo) (include "roundtable.scalesDown" .) }}
# Asks the region whether the nodes that would go are drained, before Helm changes anything.
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-drain-check
  # Services do not select this label. The NetworkPolicy does.
  labels: {roundtable/drain-check: {{ quote $name }}}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext: {{- toYaml .Values.podSecurityContext | nindent 4 }}
  {{- with .Values.image.pullSecrets }}
  imagePullSecrets: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.nodeSelector }}
  nodeSelector: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.tolerations }}
  tolerations: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- if eq $opsScheme "https" }}
  volumes:
    - name: certificate
      secret:
        secretName: {{ quote .Values.tls.clients }}
        items: [{key: tls.crt, path: tls.crt}]
  {{- end }}
  containers:
    - name: check
      image: {{ include "roundtable.image" . | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      securityContext: {{- include "roundtable.confined" . | nindent 8 }}
      args:
        - node
        - check-scale-down
        - --namespace={{ .Release.Namespace }}
        - --statefulset={{ $name }}
        - --replicas={{ .Values.replicas }}
        - --endpoint={{ $opsScheme }}://{{ $name }}-nodes:8080
      {{- if eq $opsScheme "https" }}
        - --tls-server-name={{ include "roundtable.serverName" . }}
      env: [{name: ROUNDTABLE_CA_FILE, value: /etc/roundtable/clients/tls.crt}]
      volumeMounts: [{name: certificate, mountPath: /etc/roundtable/clients, readOnly: true}]
      {{- end }}
      resources: {requests: {cpu: 10m, memory: 32Mi}, limits: {memory: 256Mi}}
{{- end }}
{{- if include "roundtable.clusterResources" . }}
{{- $policy := include "roundtable.clusterName" . }}
{{- $kubectl := printf "kubectl --namespace %s" .Release.Namespace }}
---
# Covers what runs no hook: kubectl, autoscalers, and tools that apply "helm template". The scale
# subresource has no annotations, so it cannot shrink the region. Zero only stops it.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $policy }}
  labels: {{- include "roundtable.labels" . | nindent 4 }}
spec:
  matchConstraints:
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: {{ quote .Release.Namespace }}}
    resourceRules:
      - apiGroups: [apps]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [statefulsets, statefulsets/scale]
        resourceNames: [{{ quote $name }}]
  variables:
    - {name: before, expression: "oldObject.spec.?replicas.orValue(0)"}
    - {name: after, expression: "object.spec.?replicas.orValue(0)"}
  validations:
    - expression: >-
        variables.after == 0 || variables.after >= variables.before ||
        object.metadata.?annotations[?'roundtable/drained-to'].orValue('') == string(variables.after)
      message: >-
        refusing to scale down without a drain: partitions would lose peers.
        1. For each pod that would go, run: {{ $kubectl }} exec {{ $name }}-0 -- /roundtable node drain POD.
        2. Lower the Helm value replicas. Unless you use helm upgrade, set drainedTo to the same number.
        3. For each of those pods, run: {{ $kubectl }} exec {{ $name }}-0 -- /roundtable node remove POD;
        {{ $kubectl }} delete pvc data-POD
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $policy }}
  labels: {{- include "roundtable.labels" . | nindent 4 }}
spec:
  policyName: {{ $policy }}
  validationActions: [Deny]
{{- end }}
