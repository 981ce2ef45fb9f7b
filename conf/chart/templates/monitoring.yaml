{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "dfs.name" . | toYaml }}
  labels: {{ merge (include "dfs.labels" . | fromYaml) (.Values.serviceMonitor.labels | default dict) | toJson }}
spec:
  selector:
    matchLabels: {{- include "dfs.storeSelector" . | nindent 6 }}
  endpoints:
    - port: metrics
      authorization:
        credentials: {{ toJson .Values.watch.secretKeyRef }}
      # The alert rules and the dashboard expect this job.
      relabelings:
        - {targetLabel: job, replacement: dfs}
        {{- if include "dfs.otherStores" . }}
        - {sourceLabels: [__meta_kubernetes_pod_name], regex: {{ include "dfs.podPattern" . | quote }}, action: keep}
        {{- end }}
{{- if .Values.serviceMonitor.alertIfAbsent }}
---
# The general rules know only the stores that Prometheus has seen lately.  This one exists as long as the store is installed.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "dfs.name" . | toYaml }}
  labels: {{ merge (include "dfs.labels" . | fromYaml) (.Values.serviceMonitor.labels | default dict) | toJson }}
spec:
  groups:
    - name: dfs-store
      rules:
        - alert: DfsStoreAbsent
          expr: absent(up{job="dfs", namespace="{{ .Release.Namespace }}", service="{{ include "dfs.peerService" . }}"})
          for: 5m
          labels: {severity: critical}
          annotations: {summary: "The store {{ .Release.Namespace }}/{{ include "dfs.peerService" . }} has no pod with an address."}
{{- end }}
{{- end }}
