apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "dfs.name" . | toYaml }}
  labels: {{- print (include "dfs.labels" .) (include "dfs.guardLabel" .) | nindent 4 }}
  annotations:
    checksum/pod-template: {{ include "dfs.templateChecksum" (dict "root" . "component" "server") | quote }}
spec: {{- include "dfs.statefulSetSpec" (dict "root" . "component" "server") | nindent 2 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "dfs.name" . | toYaml }}
  labels: {{- include "dfs.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "dfs.storeSelector" . | nindent 6 }}
