{{- /* What the schema cannot express.  This file renders nothing. */}}
{{- $values := .Values }}
{{- if not (regexMatch "^[a-z]([a-z0-9-]*[a-z0-9])?$" (include "dfs.name" .)) }}
{{- fail (printf "set fullnameOverride: %s cannot name a service, which begins with a letter and has no dot" (include "dfs.name" .)) }}
{{- end }}
{{- $_ := set .Release "dfsStoresWereRead" true }}
{{- if has (include "dfs.name" .) (include "dfs.otherStores" . | splitList " ") }}
{{- fail (printf "set fullnameOverride: two stores of this release are named %s; one that is installed must keep its name" (include "dfs.name" .)) }}
{{- end }}
{{- if $values.manifestLayout }}
{{- if or $values.rootPassword $values.existingSecret (not $values.cluster.existingSecret) $values.serviceMonitor.enabled }}
{{- fail "manifestLayout takes all keys from cluster.existingSecret, and has no port for a serviceMonitor" }}
{{- end }}
{{- else if eq (empty $values.rootPassword) (empty $values.existingSecret) }}
{{- fail "set either rootPassword or existingSecret" }}
{{- end }}
{{- if gt (len ($values.rootPassword | default "")) 128 }}
{{- fail "rootPassword has more than 128 bytes" }}
{{- end }}
{{- if eq $values.existingSecretKeys.rootUser $values.existingSecretKeys.rootPassword }}
{{- fail "existingSecretKeys: rootUser and rootPassword must differ, or the password would also be the key's public id" }}
{{- end }}
{{- if eq (empty $values.cluster.secret) (empty $values.cluster.existingSecret) }}
{{- fail "set either cluster.secret, for example to the output of `openssl rand -hex 32`, or cluster.existingSecret" }}
{{- end }}
{{- if and $values.persistence.existingClaim (include "dfs.hasSeveralPods" .) }}
{{- fail "persistence.existingClaim is only for a single pod; to grow, see \"Grow from an existing claim\" in docs/helm.md" }}
{{- end }}
{{- if and $values.serviceMonitor.enabled (not $values.watch.secretKeyRef) }}
{{- fail "serviceMonitor.enabled needs watch.secretKeyRef" }}
{{- end }}
{{- if and $values.ingress.enabled (not $values.ingress.host) }}
{{- fail "ingress.enabled needs ingress.host" }}
{{- end }}
