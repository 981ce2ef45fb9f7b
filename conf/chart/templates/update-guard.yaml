{{- if include "dfs.updateGuard" . }}
{{- $labels := include "dfs.selector" . }}
{{- include "dfs.deletionPolicy" (dict "root" . "name" "pods" "paramKind" "{apiVersion: v1, kind: Pod}"
      "paramLabels" $labels "rules" (include "dfs.rulesForPods" .)) }}
---
{{ include "dfs.deletionPolicy" (dict "root" . "name" "sets" "paramKind" "{apiVersion: apps/v1, kind: StatefulSet}"
      "paramLabels" (print $labels (include "dfs.guardLabel" .)) "rules" (include "dfs.rulesForStatefulSets" .)) }}
{{- end }}
