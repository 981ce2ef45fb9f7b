apiVersion: v1
kind: Service
metadata:
  name: {{ include "dfs.peerService" . | toYaml }}
  labels: {{- include "dfs.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # A pod becomes ready only after it has found its peers by these names.
  publishNotReadyAddresses: true
  selector: {{- include "dfs.selector" . | nindent 4 }}
  ports:
    - {name: master, port: 9333, targetPort: master}
    - {name: volume, port: 8080}
    - {name: fs, port: 18332, targetPort: fs}
    {{- if not .Values.manifestLayout }}
    - {name: metrics, port: 9327}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "dfs.s3Service" . | toYaml }}
  labels: {{- include "dfs.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "dfs.componentSelector" (dict "root" . "component" "server") | nindent 4 }}
  ports:
    # The name selects only the pods that have such a port, and so no further volume servers.
    - {name: s3, port: {{ int .Values.service.port }}, targetPort: s3}
{{- if .Values.ingress.enabled }}
{{- $hosts := list .Values.ingress.host }}
{{- with .Values.domain }}
{{- $hosts = append $hosts (printf "*.%s" .) }}
{{- end }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ include "dfs.name" . | toYaml }}
  labels: {{- include "dfs.labels" . | nindent 4 }}
  {{- $own := ternary dict (dict "nginx.ingress.kubernetes.io/backend-protocol" "HTTPS") (empty .Values.tls.existingSecret) }}
  {{- with merge dict (.Values.ingress.annotations | default dict) $own }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  {{- with .Values.ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- with .Values.ingress.tlsSecret }}
  tls:
    - {secretName: {{ quote . }}, hosts: {{ toJson $hosts }}}
  {{- end }}
  rules:
    {{- range $hosts }}
    - host: {{ quote . }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service: {name: {{ include "dfs.s3Service" $ | toYaml }}, port: {name: s3}}
    {{- end }}
{{- end }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "dfs.name" . | toYaml }}
  labels: {{- include "dfs.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "dfs.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # Each of these checks a key or a token of its own.
    - ports: [{port: s3}, {port: fs}, {port: metrics}]
    - from:
        - podSelector:
            matchLabels: {{- include "dfs.selector" . | nindent 14 }}
{{- end }}
