{{- /* What the schema cannot express.  This file renders nothing. */}}
{{- $values := .Values }}
{{- if eq (empty $values.rootPassword) (empty $values.existingSecret) }}
{{- fail "set either rootPassword or existingSecret" }}
{{- end }}
{{- if eq (empty $values.cluster.secret) (empty $values.cluster.existingSecret) }}
{{- fail "set either cluster.secret, for example to the output of `openssl rand -hex 32`, or cluster.existingSecret" }}
{{- end }}
{{- if and $values.persistence.existingClaim (gt (add $values.replicas $values.volumeServers) 1) }}
{{- fail "persistence.existingClaim is only for a single pod" }}
{{- end }}
{{- if and $values.serviceMonitor.enabled (not $values.watch.secretKeyRef) }}
{{- fail "serviceMonitor.enabled needs watch.secretKeyRef" }}
{{- end }}
{{- if and $values.ingress.enabled (not $values.ingress.host) }}
{{- fail "ingress.enabled needs ingress.host" }}
{{- end }}

{{- $declared := list }}
{{- range $values.buckets }}
{{- if has .name $declared }}
{{- fail (printf "buckets: %s is listed twice" .name) }}
{{- end }}
{{- $declared = append $declared .name }}
{{- end }}
{{- range $user := $values.users }}
{{- range concat ($user.read | default list) ($user.write | default list) ($user.own | default list) ($user.none | default list) }}
{{- if not (has . $declared) }}
{{- fail (printf "users: %s has a right to the bucket %s, which is not among the buckets" $user.name .) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* `helm template` and Argo CD do not see the cluster, and `helm rollback` renders nothing. */}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "dfs.name" .) }}
{{- if lt (int $values.replicas) (int .spec.replicas) }}
{{- fail (printf "replicas: going from %d to %d would remove masters and replicas that the cluster needs" (int .spec.replicas) (int $values.replicas)) }}
{{- end }}
{{- end }}
