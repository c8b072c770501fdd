{{- /*
The pods that restarted pods must be able to talk to, as YAML: {pods: [...]}. A pod that is not ready
beside ready ones is left out, so that the change that broke it can be undone.
*/}}
{{- define "roundtable.runningPods" -}}
{{- $name := include "roundtable.fullname" . }}
{{- $ready := list }}
{{- $running := list }}
{{- range until (lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "replicas" 0 | int) }}
  {{- $pod := lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $name .) }}
  {{- if eq (dig "status" "phase" "" $pod) "Running" }}
    {{- $summary := dict "name" $pod.metadata.name "args" list "env" list "tlsSecret" "" }}
    {{- range $pod.spec.containers }}
      {{- if eq .name "roundtable" }}{{ $summary = merge (pick . "args" "env") $summary }}{{ end }}
    {{- end }}
    {{- range $pod.spec.volumes }}
      {{- range dig "projected" "sources" list . }}
        {{- if contains `"nodes/ca.crt"` (toJson .) }}{{ $_ := set $summary "tlsSecret" .secret.name }}{{ end }}
      {{- end }}
    {{- end }}
    {{- $running = append $running $summary }}
    {{- range dig "status" "conditions" list $pod }}
      {{- if and (eq .type "Ready") (eq .status "True") }}{{ $ready = append $ready $summary }}{{ end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- toYaml (dict "pods" ($ready | default $running)) }}
{{- end }}

{{- /*
The gossip keys that the variables .env stand for, in base64 and as YAML: {sends: KEY, accepts: [KEY...]}.
Plaintext is "none". .pending has the gossip-key of each Secret that this revision writes.
*/}}
{{- define "roundtable.gossipKeys" -}}
{{- $keys := dict }}
{{- range .env }}
  {{- if hasPrefix "ROUNDTABLE_GOSSIP_" .name }}
    {{- $key := get . "value" | default "" | b64enc }}
    {{- with dig "secretKeyRef" dict (get . "valueFrom" | default dict) }}
      {{- $key = lookup "v1" "Secret" $.namespace .name | dig "data" .key "" }}
      {{- if and (eq .key "gossip-key") (hasKey $.pending .name) }}{{ $key = get $.pending .name | b64enc }}{{ end }}
    {{- end }}
    {{- $_ := set $keys .name $key }}
  {{- end }}
{{- end }}
{{- $sends := get $keys "ROUNDTABLE_GOSSIP_KEY" | default (b64enc "none") }}
{{- toYaml (dict "sends" $sends "accepts" (list $sends (get $keys "ROUNDTABLE_GOSSIP_SECONDARY_KEY"))) }}
{{- end }}

{{- /* Fails if a pod of this revision would refuse to start, or could not talk to a running one. */}}
{{- define "roundtable.checkRollout" -}}
{{- $name := include "roundtable.fullname" . }}
{{- $namespace := .Release.Namespace }}
{{- $mode := include "roundtable.peerSecurity" . }}
{{- $transport := include "roundtable.peerTransport" . }}
{{- $pending := dict }}
{{- if not .Values.credentials.secret }}{{ $_ := set $pending $name (.Values.credentials.gossipKey | default "") }}{{ end }}
{{- if not (lookup "v1" "Secret" $namespace (printf "%s-gossip" $name)) }}{{ $_ := set $pending (printf "%s-gossip" $name) "new" }}{{ end }}
{{- $env := concat (printf "env:\n%s" (include "roundtable.gossipEnv" .) | fromYaml).env (.Values.env | default list) }}
{{- $gossip := include "roundtable.gossipKeys" (dict "env" $env "namespace" $namespace "pending" $pending) | fromYaml }}
{{- $none := b64enc "none" }}

{{- if and (eq $mode "required") (eq $transport "mixed") }}
  {{- fail "tls.mixed lets peers connect without a certificate: turn it off, or set peerSecurity=open until all nodes have certificates" }}
{{- end }}
{{- if and (eq $mode "required") (has $none $gossip.accepts) (last $gossip.accepts) }}
  {{- fail "the nodes would accept plaintext gossip: set gossip-key and remove gossip-secondary-key from the Secret, or set peerSecurity=open until the migration is complete" }}
{{- end }}

{{- $stop := printf "If an outage is acceptable, stop the region and repeat this command: kubectl --namespace %s scale statefulset/%s --replicas=0" $namespace $name }}
{{- $migrate := "To keep running on an open private network, set peerSecurity=open. To migrate without an outage, upgrade with peerSecurity=migrate-1, then migrate-2, then required, and let each rollout finish in all linked regions" }}
{{- range (include "roundtable.runningPods" . | fromYaml).pods }}
  {{- $theirs := ternary "mixed" "mTLS" (or (has "--tls-mixed" .args) (not (empty (include "roundtable.tlsMixedByEnv" .env)))) }}
  {{- if not .tlsSecret }}{{ $theirs = "plaintext" }}{{ end }}
  {{- if and (eq $theirs "plaintext") (eq $transport "mTLS") }}
    {{- $own := ternary ". With your own tls.nodes, also set tls.mixed=true until the last step" "" (not (empty $.Values.tls.nodes)) }}
    {{- fail (printf "pod %s runs without mTLS, so restarted pods could not talk to it. %s%s. %s" .name $migrate $own $stop) }}
  {{- else if and (eq $theirs "mTLS") (eq $transport "plaintext") }}
    {{- fail (printf "pod %s requires mTLS, so pods without a certificate could not talk to it. Keep tls.nodes and peerSecurity as they are, or undo the migration one step at a time. %s" .name $stop) }}
  {{- end }}

  {{- $next := include "roundtable.nodeTLSSecret" $ }}
  {{- if and .tlsSecret $next (ne .tlsSecret $next) }}
    {{- $trusted := lookup "v1" "Secret" $namespace .tlsSecret | dig "data" "ca.crt" "" | b64dec | nospace }}
    {{- $offered := lookup "v1" "Secret" $namespace $next | dig "data" "ca.crt" "" }}
    {{- if not (or $offered $.Values.tls.nodes) }}{{ $offered = lookup "v1" "Secret" $namespace (printf "%s-peer-ca" $name) | dig "data" "tls.crt" "" }}{{ end }}
    {{- $shared := false }}
    {{- range $offered | b64dec | nospace | splitList "-----ENDCERTIFICATE-----" | compact }}
      {{- $shared = or $shared (contains . $trusted) }}
    {{- end }}
    {{- if and $trusted (not $shared) }}
      {{- fail (printf "pod %s uses the Secret %s, and restarted pods would use %s, which is missing or has no CA in common with it. Set tls.nodes=%s, or first add each CA to the other Secret's ca.crt. %s" .name .tlsSecret $next .tlsSecret $stop) }}
    {{- end }}
  {{- end }}

  {{- $keys := include "roundtable.gossipKeys" (dict "env" .env "namespace" $namespace "pending" dict) | fromYaml }}
  {{- if not (and (has $keys.sends $gossip.accepts) (has $gossip.sends $keys.accepts)) }}
    {{- if eq $keys.sends $none }}
      {{- fail (printf "pod %s runs without a gossip key, so restarted pods could not talk to it. Leave the key to the chart. %s. %s" .name $migrate $stop) }}
    {{- end }}
    {{- fail (printf "restarted pods would not have the gossip key of pod %s. Keep credentials.gossipKey, the gossip-key of credentials.secret and peerSecurity as they are, or change the key in steps, as in docs/operate/encryption.md. %s" .name $stop) }}
  {{- end }}
{{- end }}
{{- end }}
