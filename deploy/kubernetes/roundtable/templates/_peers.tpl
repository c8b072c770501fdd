{{- /*
The sources in other regions that may reach the peer port, as YAML: {from: [...]}.
Rendering fails if they cannot be determined, because a wrong guess would stop replication.
*/}}
{{- define "roundtable.peers" -}}
{{- $from := .Values.networkPolicy.regions }}
{{- /* The default of chart 0.1.0 names no peer. It survives in copied values and with --reuse-values. */}}
{{- $anyNamespace := `[{"namespaceSelector":{},"podSelector":{"matchLabels":{"app.kubernetes.io/name":"roundtable"}}}]` }}
{{- if or (kindIs "invalid" $from) (eq (toJson $from) $anyNamespace) }}
  {{- $from = list }}
  {{- range $region, $addresses := .Values.remotes }}
    {{- range $addresses }}
      {{- $peer := include "roundtable.peer" (dict "region" $region "address" . "namespace" $.Release.Namespace) | fromYaml }}
      {{- $from = concat $from $peer.from | uniq }}
    {{- end }}
  {{- end }}
{{- else if and .Values.remotes (not $from) }}
  {{- fail "networkPolicy.regions is empty, which would block replication from the remotes: list their sources, such as [{ipBlock: {cidr: 10.2.0.0/16}}], or remove the value if they are releases in this cluster" }}
{{- end }}
{{- toYaml (dict "from" $from) }}
{{- end }}

{{- /* The pods behind an address of the form [POD.]NAME-{regions,nodes}[.NAMESPACE[.svc[.cluster.local]]]:7000. */}}
{{- define "roundtable.peer" -}}
{{- $service := `^(?:[a-z0-9-]+-[0-9]+\.)?([a-z0-9-]+)-(?:regions|nodes)(?:\.([a-z0-9-]+)(?:\.svc(?:\.cluster\.local\.?)?)?)?:7000$` }}
{{- if not (regexMatch $service .address) }}
  {{- fail (printf "remotes.%s: %s is not a service of a release in this cluster, so the NetworkPolicy would block replication: list the sources of all remotes in networkPolicy.regions, such as [{ipBlock: {cidr: 10.2.0.0/16}}]" .region .address) }}
{{- end }}
{{- $namespace := regexReplaceAll $service .address "${2}" | default .namespace -}}
from:
  - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: {{ quote $namespace }}}}
    podSelector: {matchLabels: {roundtable/fullname: {{ regexReplaceAll $service .address "${1}" | quote }}}}
  {{- /* Pods of chart 0.1.0 lack that label, and regions are upgraded one at a time. */}}
  - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: {{ quote $namespace }}}}
    podSelector:
      matchLabels: {app.kubernetes.io/name: roundtable}
      matchExpressions: [{key: roundtable/fullname, operator: DoesNotExist}]
{{- end }}
