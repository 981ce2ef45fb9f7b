{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "dfs.name" . | toYaml }}
  labels: {{ merge (include "dfs.labels" . | fromYaml) (.Values.serviceMonitor.labels | default dict) | toJson }}
spec:
  selector:
    matchLabels: {{- include "dfs.selector" . | nindent 6 }}
  endpoints:
    - port: metrics
      authorization:
        credentials: {{ toJson .Values.watch.secretKeyRef }}
      # The alert rules and the dashboard expect this job.
      relabelings:
        - {targetLabel: job, replacement: dfs}
{{- end }}
