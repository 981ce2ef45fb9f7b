{{- /* Enters this store in the list of its release's stores.  This file renders nothing.

A subchart does not see the values of its siblings, but all charts of a release share the map .Release.  Helm renders the files with
the deepest paths first, and each level of subcharts adds two directories.  So the list is complete before any store reads it, unless
their levels differ by more than two. */}}
{{- if .Release.dfsStoresWereRead }}
{{- fail "the stores of this release would share their pods, because their levels of subcharts differ by more than two; use separate releases" }}
{{- end }}
{{- $store := dict "name" (include "dfs.preferredName" .) "isChosen" (not (empty .Values.fullnameOverride)) }}
{{- $_ := set .Release "dfsStores" (set (.Release.dfsStores | default dict) .Template.BasePath $store) }}
