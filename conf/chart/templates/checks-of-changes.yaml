{{- /* The changes that would cost the masters their majority, or the pods their data.  This file renders nothing.  `helm template`
and Argo CD do not see the cluster, and `helm rollback` renders nothing, so for them these checks pass. */}}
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

{{- if and $running $values.persistence.enabled (not $values.persistence.existingClaim) }}
{{- range $running.spec.template.spec.volumes }}
{{- if and (eq .name "data") .persistentVolumeClaim }}
{{- fail (printf "persistence.existingClaim: the data is in %s; see \"Grow from an existing claim\" in docs/helm.md" .persistentVolumeClaim.claimName) }}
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
{{- if and (eq $release $.Release.Name) (deepEqual $selector $own) (not (has .metadata.name (include "dfs.otherStores" $ | splitList " "))) }}
{{- fail (printf "fullnameOverride: going from %s to %s would replace the cluster by an empty one" .metadata.name $name) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* A pod with the new key could not join those that still have the old one. */}}
{{- if and $running $values.cluster.secret (include "dfs.hasSeveralPods" .) }}
{{- $stored := lookup "v1" "Secret" .Release.Namespace (printf "%s-cluster" $name) | dig "data" "DFS_CLUSTER_KEY" "" | b64dec }}
{{- if and $stored (ne $stored (include "dfs.clusterKey" (dict "root" . "name" "DFS_CLUSTER_KEY"))) }}
{{- fail "cluster.secret: it must not change with several pods, because those with the new key could not join the others" }}
{{- end }}
{{- end }}

{{- /* The pods of release 0.7.0 lack the hook that keeps them running, and any pod leaves the S3 service once it is deleted.  So an
upgrade that replaces pods does not begin while only some are ready.  Pods that it removes do not count.  With OnDelete, it replaces none. */}}
{{- if and $running (not $values.allowUnreadyPods) }}
{{- $volumeServers := lookup "apps/v1" "StatefulSet" .Release.Namespace (print $name "-volume") }}
{{- $wanted := add $running.spec.replicas (min $values.volumeServers (dig "spec" "replicas" 0 $volumeServers)) }}
{{- $ready := add (dig "status" "readyReplicas" 0 $running) (min $values.volumeServers (dig "status" "readyReplicas" 0 $volumeServers)) }}
{{- $isRolling := false }}
{{- range $component, $set := dict "server" $running "volume" (ternary $volumeServers dict (gt (int $values.volumeServers) 0)) }}
{{- if and $set (ne (dig "spec" "updateStrategy" "type" "" $set) "OnDelete") }}
{{- $checksum := include "dfs.templateChecksum" (dict "root" $ "component" $component) }}
{{- $isRolling = or $isRolling (ne $checksum (dig "metadata" "annotations" "checksum/pod-template" "" $set)) }}
{{- end }}
{{- end }}
{{- if and $isRolling (gt $ready 0) (lt $ready $wanted) }}
{{- /* A single StatefulSet begins with its last pod, which may therefore be down, as after an upgrade with a wrong value. */}}
{{- $comesFirst := and (eq $wanted (int64 $running.spec.replicas)) (eq (add1 $ready) $wanted) }}
{{- if $comesFirst }}
{{- range lookup "v1" "Pod" .Release.Namespace (printf "%s-%d" $name $ready) | dig "status" "conditions" list }}
{{- $comesFirst = and $comesFirst (not (and (eq .type "Ready") (eq .status "True"))) }}
{{- end }}
{{- end }}
{{- if not $comesFirst }}
{{- fail (printf "only %d of %d pods are ready; wait for the others, or set allowUnreadyPods as \"Upgrade\" in docs/helm.md describes" $ready $wanted) }}
{{- end }}
{{- end }}
{{- end }}
