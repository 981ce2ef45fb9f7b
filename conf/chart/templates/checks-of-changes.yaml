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

{{- /* Helm installs the update guard after it has changed the StatefulSets, so the guard comes too late for the upgrade that brings it.
The API server then takes up to a second to load it.  A single StatefulSet begins with its last pod, which may therefore be down.
The upgrade of a store whose pods are all ready needs no right to list them. */}}
{{- $isRolling := false }}
{{- $lacksPods := false }}
{{- if and $running (include "dfs.hasSeveralPods" .) }}
{{- range compact (list $running (lookup "apps/v1" "StatefulSet" .Release.Namespace (print $name "-volume"))) }}
{{- $isRolling = or $isRolling (ne (dig "spec" "updateStrategy" "type" "" .) "OnDelete") }}
{{- $lacksPods = or $lacksPods (lt (int (dig "status" "readyReplicas" 0 .)) (int .spec.replicas)) }}
{{- end }}
{{- end }}
{{- if and $isRolling $lacksPods }}
{{- $guard := include "dfs.updateGuard" . }}
{{- $isGuarded := false }}
{{- with and $guard (lookup "admissionregistration.k8s.io/v1" "ValidatingAdmissionPolicyBinding" "" (print $guard ".pods")) }}
{{- $isGuarded = gt (sub now.Unix (toDate "2006-01-02T15:04:05Z07:00" .metadata.creationTimestamp).Unix) 1 }}
{{- end }}
{{- if not $isGuarded }}
{{- $ready := list }}
{{- $unready := list }}
{{- range (lookup "v1" "Pod" .Release.Namespace "").items }}
{{- if regexMatch (printf "^%s$" (include "dfs.podPattern" $)) .metadata.name }}
{{- $isReady := false }}
{{- range dig "status" "conditions" list . }}
{{- $isReady = or $isReady (and (eq .type "Ready") (eq .status "True")) }}
{{- end }}
{{- if and $isReady (not .metadata.deletionTimestamp) }}
{{- $ready = append $ready .metadata.name }}
{{- else }}
{{- $unready = append $unready .metadata.name }}
{{- end }}
{{- end }}
{{- end }}
{{- $comesFirst := and (not $values.volumeServers) (eq (join " " $unready) (printf "%s-%d" $name (sub $running.spec.replicas 1))) }}
{{- if and $ready $unready (not $comesFirst) }}
{{- fail (printf "the upgrade would stop a second pod, because these are not ready: %s; wait, or see \"Upgrade without the guard\" in docs/helm.md" (join ", " $unready)) }}
{{- end }}
{{- end }}
{{- end }}
