{{- if .Values.volumeServers }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "dfs.name" . }}-volume
  labels: {{- print (include "dfs.labels" .) (include "dfs.guardLabel" .) | nindent 4 }}
  annotations:
    checksum/pod-template: {{ include "dfs.templateChecksum" (dict "root" . "component" "volume") | quote }}
spec: {{- include "dfs.statefulSetSpec" (dict "root" . "component" "volume") | nindent 2 }}
{{- end }}
