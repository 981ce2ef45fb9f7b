{{- /* Enters this store in the list of its release's stores.  This file renders nothing.

A subchart does not see the values of its siblings, but all charts of a release share the map .Release.  Helm renders the files with
the deepest paths first.  So the list is complete before any store reads it, even if one of them is the subchart of a subchart. */}}
{{- $name := include "dfs.name" . }}
{{- $stores := .Release.dfsStores | default dict }}
{{- if ne (get $stores $name | default .Template.BasePath) .Template.BasePath }}
{{- fail (printf "set fullnameOverride: two stores of this release are named %s; one that is already installed must keep its name" $name) }}
{{- end }}
{{- $_ := set .Release "dfsStores" (set $stores $name .Template.BasePath) }}
