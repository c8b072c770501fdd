# "helm test" waits until every node is ready. The pod has none of the labels that services
# select by.
{{- $name := include "roundtable.fullname" . }}
{{- $opsScheme := include "roundtable.opsScheme" . }}
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-test
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext: {{- toYaml .Values.podSecurityContext | nindent 4 }}
  {{- with .Values.image.pullSecrets }}
  imagePullSecrets: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- if eq $opsScheme "https" }}
  volumes:
    - name: certificate
      secret:
        secretName: {{ quote .Values.tls.clients }}
        items: [{key: tls.crt, path: tls.crt}]
  {{- end }}
  containers:
    {{- range $i := until (int .Values.replicas) }}
    - name: node-{{ $i }}
      image: {{ include "roundtable.image" $ | quote }}
      imagePullPolicy: {{ $.Values.image.pullPolicy }}
      securityContext: {{- include "roundtable.confined" $ | nindent 8 }}
      args:
        - health
        - --wait=2m
        - --endpoint={{ $opsScheme }}://{{ $name }}-{{ $i }}.{{ $name }}-nodes:8080
      {{- if eq $opsScheme "https" }}
        - --tls-server-name={{ include "roundtable.serverName" $ }}
      env: [{name: ROUNDTABLE_CA_FILE, value: /etc/roundtable/clients/tls.crt}]
      volumeMounts: [{name: certificate, mountPath: /etc/roundtable/clients, readOnly: true}]
      {{- end }}
      resources: {requests: {cpu: 10m, memory: 32Mi}, limits: {memory: 128Mi}}
    {{- end }}
