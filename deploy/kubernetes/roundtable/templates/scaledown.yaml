{{- $name := include "roundtable.fullname" . }}
{{- $opsScheme := include "roundtable.opsScheme" . }}
{{- if and .Values.drainedTo (ne (int .Values.drainedTo) (int .Values.replicas)) }}
{{- fail (printf "drainedTo is %d but replicas is %d: set drainedTo=0, or drain the nodes that would go and set it to the number of replicas" (int .Values.drainedTo) (int .Values.replicas)) }}
{{- end }}
{{- if $hooks := include "roundtable.drainCheckHooks" . }}
{{- $endpoint := printf "%s://%s-nodes:8080" $opsScheme $name }}
# Asks the region whether the nodes that would go are drained, before Helm changes anything.
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "roundtable.drainCheckName" . }}
  labels:
    # Services do not select this label. The NetworkPolicy does.
    roundtable/drain-check: {{ quote $name }}
    {{- /* drainedTo also serves clusters that admit no pod without these labels and annotations. */}}
    {{- with and .Values.drainedTo .Values.podLabels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  annotations:
    helm.sh/hook: {{ $hooks }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed{{ if .Values.drainedTo }},hook-succeeded{{ end }}
    {{- with and .Values.drainedTo .Values.podAnnotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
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
  volumes:
    # They are optional because Argo CD also runs this pod before its first sync, which may create them.
    - name: secrets
      projected:
        sources:
          - secret:
              name: {{ include "roundtable.secret" . | quote }}
              items: [{key: credentials, path: credentials}]
              optional: true
          {{- if eq $opsScheme "https" }}
          - secret:
              name: {{ quote .Values.tls.clients }}
              items: [{key: tls.crt, path: clients/tls.crt}]
              optional: true
          {{- end }}
  containers:
    - name: check
      image: {{ include "roundtable.image" . | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      securityContext: {{- include "roundtable.confined" . | nindent 8 }}
      {{- if .Values.drainedTo }}
      # Without flags, an image that lacks this command prints its help and succeeds.
      args: [node, check-scale-down]
      {{- else }}
      # The flag makes an image that lacks this command fail.
      args: [node, check-scale-down, --replicas={{ .Values.replicas }}]
      {{- end }}
      env:
        - {name: ROUNDTABLE_NAMESPACE, value: {{ quote .Release.Namespace }}}
        - {name: ROUNDTABLE_STATEFULSET, value: {{ quote $name }}}
        - {name: ROUNDTABLE_ENDPOINT, value: {{ quote $endpoint }}}
        - {name: ROUNDTABLE_CREDENTIALS, value: /etc/roundtable/credentials}
        {{- if .Values.drainedTo }}
        - {name: ROUNDTABLE_REPLICAS, value: {{ quote .Values.replicas }}}
        - {name: ROUNDTABLE_ALLOW_UNREACHABLE, value: "true"}
        {{- end }}
      {{- if eq $opsScheme "https" }}
        - {name: ROUNDTABLE_TLS_SERVER_NAME, value: {{ include "roundtable.serverName" . | quote }}}
        - {name: ROUNDTABLE_CA_FILE, value: /etc/roundtable/clients/tls.crt}
      {{- end }}
      volumeMounts: [{name: secrets, mountPath: /etc/roundtable, readOnly: true}]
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
