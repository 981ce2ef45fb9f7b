{{- if .Values.rootPassword }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "dfs.name" . | toYaml }}
  labels: {{- include "dfs.selector" . | nindent 4 }}
stringData:
  {{ quote .Values.existingSecretKeys.rootUser }}: {{ quote .Values.rootUser }}
  {{ quote .Values.existingSecretKeys.rootPassword }}: {{ quote .Values.rootPassword }}
{{- end }}
{{- with .Values.cluster.secret }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "dfs.name" $ }}-cluster
  labels: {{- include "dfs.selector" $ | nindent 4 }}
stringData:
  {{- range $name := list "DFS_CLUSTER_KEY" "DFS_JWT_SIGNING_KEY" "DFS_JWT_SIGNING_READ_KEY" }}
  {{ $name }}: {{ include "dfs.clusterKey" (dict "root" $ "name" $name) | quote }}
  {{- end }}
{{- end }}
