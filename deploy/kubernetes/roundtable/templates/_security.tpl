{{- /* With --reuse-values the value may be missing. */}}
{{- define "roundtable.peerSecurity" -}}
{{- .Values.peerSecurity | default "required" }}
{{- end }}

{{- /*
Not empty if lookup works, which it does not under "helm template". A list is never empty, even in a
namespace that does not exist yet, and Helm itself must be allowed to list Secrets.
*/}}
{{- define "roundtable.seesCluster" -}}
{{- if or (lookup "apps/v1" "StatefulSet" .Release.Namespace (include "roundtable.fullname" .)) (lookup "v1" "Secret" .Release.Namespace "") }}true{{ end }}
{{- end }}

{{- /* The Secret with the nodes' certificate, if they have one. */}}
{{- define "roundtable.nodeTLSSecret" -}}
{{- if .Values.tls.nodes }}
{{- .Values.tls.nodes }}
{{- else if ne (include "roundtable.peerSecurity" .) "open" }}
{{- include "roundtable.fullname" . }}-peer-tls
{{- end }}
{{- end }}

{{- /* Not empty if nodes get --tls-mixed. A migration does not weaken mTLS with the user's certificate. */}}
{{- define "roundtable.tlsMixed" -}}
{{- if or .Values.tls.mixed (and (not .Values.tls.nodes) (hasPrefix "migrate-" (include "roundtable.peerSecurity" .))) }}true{{ end }}
{{- end }}

{{- /* Not empty if a list of variables turns on tls-mixed. */}}
{{- define "roundtable.tlsMixedByEnv" -}}
{{- range . }}
{{- if and (eq .name "ROUNDTABLE_TLS_MIXED") (ne (toString (get . "value")) "false") }}true{{ end }}
{{- end }}
{{- end }}

{{- /* What the nodes use between each other: plaintext, mixed or mTLS. */}}
{{- define "roundtable.peerTransport" -}}
{{- if not (include "roundtable.nodeTLSSecret" .) }}plaintext
{{- else if or (include "roundtable.tlsMixed" .) (include "roundtable.tlsMixedByEnv" .Values.env) }}mixed
{{- else }}mTLS
{{- end }}
{{- end }}

{{- /* Not empty if the chart provides the gossip key. Without lookup, credentials.secret must have one. */}}
{{- define "roundtable.generatesGossipKey" -}}
{{- $own := or .Values.credentials.gossipKey (contains `"name":"ROUNDTABLE_GOSSIP_KEY"` (toJson .Values.env)) }}
{{- with .Values.credentials.secret }}
{{- $data := lookup "v1" "Secret" $.Release.Namespace . | dig "data" dict }}
{{- $own = or $own (get $data "gossip-key") (get $data "gossip-secondary-key") (not (include "roundtable.seesCluster" $)) }}
{{- end }}
{{- if not (or $own (eq (include "roundtable.peerSecurity" .) "open")) }}true{{ end }}
{{- end }}

{{- /* The variables with the gossip keys, as a YAML list. */}}
{{- define "roundtable.gossipEnv" -}}
{{- $mode := include "roundtable.peerSecurity" . }}
{{- $generated := include "roundtable.generatesGossipKey" . }}
{{- $secret := ternary (printf "%s-gossip" (include "roundtable.fullname" .)) (include "roundtable.secret" .) (not (empty $generated)) | quote }}
{{- if and $generated (eq $mode "migrate-1") }}
- {name: ROUNDTABLE_GOSSIP_SECONDARY_KEY, valueFrom: {secretKeyRef: {name: {{ $secret }}, key: gossip-key}}}
{{- else if and $generated (eq $mode "migrate-2") }}
- {name: ROUNDTABLE_GOSSIP_KEY, valueFrom: {secretKeyRef: {name: {{ $secret }}, key: gossip-key}}}
- {name: ROUNDTABLE_GOSSIP_SECONDARY_KEY, value: none}
{{- else }}
{{- if not (contains `"name":"ROUNDTABLE_GOSSIP_KEY"` (toJson .Values.env)) }}
- {name: ROUNDTABLE_GOSSIP_KEY, valueFrom: {secretKeyRef: {name: {{ $secret }}, key: gossip-key, optional: {{ ne $mode "required" }}}}}
{{- end }}
- {name: ROUNDTABLE_GOSSIP_SECONDARY_KEY, valueFrom: {secretKeyRef: {name: {{ $secret }}, key: gossip-secondary-key, optional: true}}}
{{- end }}
{{- end }}

{{- define "roundtable.metricsSecret" -}}
{{- .Values.metricsTokenSecret | default (printf "%s-metrics" (include "roundtable.fullname" .)) }}
{{- end }}

{{- /* The host name by which nodes recognize the certificate of this region. */}}
{{- define "roundtable.certificateName" -}}
{{- $cluster := "roundtable" }}
{{- range .Values.env }}
{{- if eq .name "ROUNDTABLE_CLUSTER" }}{{ $cluster = get . "value" | default $cluster }}{{ end }}
{{- end -}}
node.{{ .Values.region }}.{{ get (.Values.settings | default dict) "cluster" | default $cluster }}
{{- end }}

{{- /*
The start of a generated Secret. It is a hook, and is rendered only while it is missing, so no upgrade,
rollback or uninstall changes it.
*/}}
{{- define "roundtable.generatedSecret" -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ .name }}
  labels: {{- include "roundtable.labels" .root | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
{{- end }}
