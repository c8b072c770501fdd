{{- $name := include "roundtable.fullname" . }}
{{- $namespace := .Release.Namespace }}
{{- $certificate := and (not .Values.tls.nodes) (include "roundtable.nodeTLSSecret" .) }}
{{- $gossip := and (include "roundtable.generatesGossipKey" .) (printf "%s-gossip" $name) }}
{{- $metrics := and (not .Values.metricsTokenSecret) (include "roundtable.metricsSecret" .) }}

{{- if and (or $certificate $gossip $metrics) (not (include "roundtable.seesCluster" .)) }}
  {{- $needed := list }}
  {{- if $metrics }}{{ $needed = append $needed "set metricsTokenSecret to a Secret with the key \"token\"" }}{{ end }}
  {{- if $certificate }}{{ $needed = append $needed "set tls.nodes to a Secret with the region's certificate" }}{{ end }}
  {{- if $gossip }}
    {{- $needed = append $needed "set credentials.gossipKey" }}
  {{- else if and .Values.credentials.secret (eq (include "roundtable.peerSecurity" .) "required") }}
    {{- $needed = append $needed "check that credentials.secret has a gossip-key" }}
  {{- end }}
  {{- fail (printf "the chart cannot see the cluster, as under \"helm template\" and Argo CD, so each rendering would generate other secrets and split the region. Provide your own: %s. If the region already runs without mTLS or without a gossip key, set only metricsTokenSecret and peerSecurity=open. See \"Use your own Secrets\" in docs/operate/kubernetes.md. To preview a Helm command, pass --dry-run=server" (join "; " $needed)) }}
{{- end }}

{{- $running := include "roundtable.runningPods" . }}
{{- $lost := printf "Restore it, or stop the region and repeat this command: kubectl --namespace %s scale statefulset/%s --replicas=0" $namespace $name }}
{{- if and $gossip (not (lookup "v1" "Secret" $namespace $gossip)) }}
{{- if contains (printf "name: %s\n" $gossip) $running }}
{{- fail (printf "the Secret %s is missing, and a new gossip key would split the running region. %s" $gossip $lost) }}
{{- end }}
---
{{ include "roundtable.generatedSecret" (dict "root" . "name" $gossip) }}
data:
  gossip-key: {{ randAlphaNum 32 | b64enc }}
{{- end }}

{{- if and $metrics (not (lookup "v1" "Secret" $namespace $metrics)) }}
---
{{ include "roundtable.generatedSecret" (dict "root" . "name" $metrics) }}
data:
  token: {{ randAlphaNum 40 | b64enc }}
{{- end }}

{{- /* After the message about a lost gossip key, and before that about a shared CA. */}}
{{- include "roundtable.checkRollout" . }}

{{- if $certificate }}
{{- $host := include "roundtable.certificateName" . }}
{{- with lookup "v1" "Secret" $namespace $certificate }}
  {{- $issued := dig "metadata" "annotations" "roundtable/host" $host . }}
  {{- if ne $issued $host }}
    {{- fail (printf "the certificate in the Secret %s is for %s, not %s. Keep region and settings.cluster as they were. For a new region on new volumes, delete that Secret" $certificate $issued $host) }}
  {{- end }}
{{- else }}
{{- /* Nothing renews these unattended, and an expiry would be an outage. */}}
{{- $days := 3650 }}
{{- $caSecret := printf "%s-peer-ca" $name }}
{{- $ca := "" }}
{{- with lookup "v1" "Secret" $namespace $caSecret }}
  {{- $missing := printf "the Secret %s needs the CA's certificate in tls.crt and its key in tls.key" $caSecret }}
  {{- $ca = buildCustomCert (dig "data" "tls.crt" "" . | required $missing) (dig "data" "tls.key" "" . | required $missing) }}
{{- else }}
{{- if contains (printf "tlsSecret: %s\n" $certificate) (printf "%s\n" $running) }}
{{- fail (printf "the Secrets %s and %s are missing, and a new CA would split the running region. %s" $certificate $caSecret $lost) }}
{{- end }}
{{- if or .Values.remotes (include "roundtable.peers" . | fromYaml).from }}
{{- fail (printf "linked regions must share one CA, so the chart does not generate one for a release with remotes or networkPolicy.regions. Copy the Secret with the CA from a linked release to %s. If no region has a CA yet, run \"roundtable cert --region %s\" once, and create that Secret for each release: kubectl --namespace %s create secret tls %s --cert=certs/ca.pem --key=certs/ca-key.pem. If the linked regions run without mTLS, set peerSecurity=open, or migrate-1 once they have the CA" $caSecret .Values.region $namespace $caSecret) }}
{{- end }}
{{- $ca = genCAWithKey "roundtable authority" $days (genPrivateKey "ecdsa") }}
---
{{ include "roundtable.generatedSecret" (dict "root" . "name" $caSecret) }}
type: kubernetes.io/tls
data:
  tls.crt: {{ b64enc $ca.Cert }}
  tls.key: {{ b64enc $ca.Key }}
{{- end }}
{{- /* The Service's names let tls.clients use this certificate too. */}}
{{- $service := printf "%s.%s" $name $namespace }}
{{- $hosts := list $host $service (printf "%s.svc" $service) (printf "%s.svc.cluster.local" $service) }}
{{- $pair := genSignedCertWithKey $host nil $hosts $days $ca (genPrivateKey "ecdsa") }}
---
{{ include "roundtable.generatedSecret" (dict "root" . "name" $certificate) }}
    roundtable/host: {{ quote $host }}
type: kubernetes.io/tls
data:
  ca.crt: {{ b64enc $ca.Cert }}
  tls.crt: {{ b64enc $pair.Cert }}
  tls.key: {{ b64enc $pair.Key }}
{{- end }}
{{- end }}
