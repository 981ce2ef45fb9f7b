{{- /* A pod's name with its suffixes must fit a label of 63 characters. */}}
{{- define "dfs.preferredName" -}}
{{- $name := ternary .Release.Name (printf "%s-dfs" .Release.Name) (contains "dfs" .Release.Name) -}}
{{- .Values.fullnameOverride | default $name | trunc 40 | trimSuffix "-" -}}
{{- end }}

{{- /* The name of any store of the release.  It takes a dict with `root`, and `path`, which is a key of .Release.dfsStores.  Stores that
would share a default name are named after their aliases, and after the subcharts that they belong to. */}}
{{- define "dfs.nameOfStore" -}}
{{- $stores := .root.Release.dfsStores }}
{{- $store := get $stores .path }}
{{- $alias := regexReplaceAll "^[^/]*/charts/|/templates$" .path "" | replace "/charts/" "-" | replace "_" "-" | lower }}
{{- $name := $store.name }}
{{- range values (omit $stores .path) }}
{{- if and (eq .name $store.name) (not $store.isChosen) (ne $alias "dfs") }}
{{- $name = printf "%s-%s" $.root.Release.Name $alias | trunc 40 | trimSuffix "-" }}
{{- end }}
{{- end }}
{{- $name }}
{{- end }}

{{- /* A name may be `no` or `null`, so it needs toYaml. */}}
{{- define "dfs.name" -}}
{{- if gt (len (.Release.dfsStores | default dict)) 1 }}
{{- include "dfs.nameOfStore" (dict "root" . "path" .Template.BasePath) }}
{{- else }}
{{- include "dfs.preferredName" . }}
{{- end }}
{{- end }}

{{- /* Selectors cannot change, so they have no version. */}}
{{- define "dfs.selector" -}}
app.kubernetes.io/name: dfs
{{- if not .Values.manifestLayout }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}
{{- end }}

{{- /* It takes a dict with `root`, and `component`, which is "server" or "volume". */}}
{{- define "dfs.componentSelector" -}}
{{ include "dfs.selector" .root }}
{{- if not (and .root.Values.manifestLayout (eq .component "server")) }}
app.kubernetes.io/component: {{ .component }}
{{- end }}
{{- end }}

{{- /* The names of the release's other stores, separated by spaces. */}}
{{- define "dfs.otherStores" -}}
{{- $names := list }}
{{- range $path, $_ := omit .Release.dfsStores .Template.BasePath }}
{{- $names = append $names (include "dfs.nameOfStore" (dict "root" $ "path" $path)) }}
{{- end }}
{{- sortAlpha $names | join " " }}
{{- end }}

{{- /* The StatefulSets of all stores of a release have the same selectors, and tell their pods by their owners.  For everything
else, the pods have this label.  A store that is alone has none, so its services also select the pods of release 0.7.0. */}}
{{- define "dfs.storeLabel" -}}
{{- if include "dfs.otherStores" . }}
dfs/store: {{ include "dfs.name" . | quote }}
{{- end }}
{{- end }}

{{- define "dfs.storeSelector" -}}
{{ include "dfs.selector" . }}{{ include "dfs.storeLabel" . }}
{{- end }}

{{- /* A regular expression for the names of this store's pods. */}}
{{- define "dfs.podPattern" -}}
{{ include "dfs.name" . }}(-volume)?-[0-9]+
{{- end }}

{{- /* "true" if this store has more than one pod. */}}
{{- define "dfs.hasSeveralPods" -}}
{{ if gt (add .Values.replicas .Values.volumeServers) 1 }}true{{ end }}
{{- end }}

{{- define "dfs.labels" -}}
{{ include "dfs.storeSelector" . }}
{{- if not .Values.manifestLayout }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}
{{- end }}

{{- /* The headless service, which gives each pod its address.  The plain name is that of S3, as in MinIO's chart. */}}
{{- define "dfs.peerService" -}}
{{ include "dfs.name" . }}{{ ternary "" "-peers" .Values.manifestLayout }}
{{- end }}

{{- define "dfs.s3Service" -}}
{{ include "dfs.name" . }}{{ ternary "-s3" "" .Values.manifestLayout }}
{{- end }}

{{- /* What follows a pod's name in its address.  Kubernetes writes only the full name into the pod's /etc/hosts.  With any other,
a pod that has just started cannot reach its own master until the name server's cache has expired. */}}
{{- define "dfs.podDomain" -}}
{{ include "dfs.peerService" . }}.$(NAMESPACE).svc{{ if and .Values.clusterDomain (not .Values.manifestLayout) }}.{{ .Values.clusterDomain }}{{ end }}
{{- end }}

{{- define "dfs.image" -}}
{{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
{{- end }}

{{- define "dfs.masters" -}}
{{- $masters := list -}}
{{- range until (int .Values.replicas) -}}
{{- $masters = append $masters (printf "%s-%d.%s:9333" (include "dfs.name" $) . (include "dfs.podDomain" $)) -}}
{{- end -}}
{{ join "," $masters }}
{{- end }}

{{- /* It takes a dict with `root`, and `name`, which is that of the variable. */}}
{{- define "dfs.clusterKey" -}}
{{ printf "%s:%s" .name .root.Values.cluster.secret | sha256sum }}
{{- end }}
