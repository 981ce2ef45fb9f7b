{{- /* The changes that would cost the masters their majority.  This file renders nothing.  `helm template` and Argo CD do not see
the cluster, and `helm rollback` renders nothing, so for them these checks pass. */}}
{{- $values := .Values }}
{{- $name := include "dfs.name" . }}
{{- $replicas := int $values.replicas }}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}

{{- if and $running (lt $replicas (int $running.spec.replicas)) }}
{{- fail (printf "replicas: going from %d to %d would remove masters and replicas that the cluster needs" (int $running.spec.replicas) $replicas) }}
{{- end }}

{{- if and $running (gt $replicas 1) }}
{{- $master := printf "%s-0.%s:9333" $name (include "dfs.podDomain" .) }}
{{- range (first $running.spec.template.spec.containers).env }}
{{- if and (eq .name "DFS_MASTER_PEERS") (hasPrefix (printf "%s-0." $name) (.value | default "")) (not (hasPrefix $master .value)) }}
{{- fail (printf "clusterDomain: the masters' addresses must stay as they are: %s" .value) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* Claims outlive `helm uninstall` and `kubectl scale`. */}}
{{- $claim := printf "data-%s-%d" $name $replicas }}
{{- if and $values.persistence.enabled (lookup "v1" "PersistentVolumeClaim" .Release.Namespace $claim) }}
{{- fail (printf "replicas: the claim %s is of a cluster with more than %d, which needs all its masters; give the earlier number, or delete all claims of that cluster" $claim $replicas) }}
{{- end }}

{{- if and .Release.IsUpgrade (not $running) }}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
{{- $selector := .spec.selector.matchLabels | default dict }}
{{- $own := include "dfs.componentSelector" (dict "root" $ "component" "server") | fromYaml }}
{{- $release := dig "metadata" "annotations" "meta.helm.sh/release-name" "" . }}
{{- if and (eq $release $.Release.Name) (deepEqual $selector $own) }}
{{- fail (printf "fullnameOverride: going from %s to %s would replace the cluster by an empty one" .metadata.name $name) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* A pod with the new key could not join those that still have the old one. */}}
{{- if and $running $values.cluster.secret (gt (add $replicas $values.volumeServers) 1) }}
{{- $stored := lookup "v1" "Secret" .Release.Namespace (printf "%s-cluster" $name) | dig "data" "DFS_CLUSTER_KEY" "" | b64dec }}
{{- if and $stored (ne $stored (include "dfs.clusterKey" (dict "root" . "name" "DFS_CLUSTER_KEY"))) }}
{{- fail "cluster.secret: it must not change with several pods, because those with the new key could not join the others" }}
{{- end }}
{{- end }}
