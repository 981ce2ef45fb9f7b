{{- /* A running pod that the headless service no longer selects loses its name, and its successor could then not find the majority.
So that service selects the store's label only if no such pod can lack it, as in a store that is named after its alias.
Other stores' pods get no name from it in any case. */}}
{{- define "dfs.peerSelector" -}}
{{- $isLabeled := true }}
{{- $mayHaveBeenAlone := eq (include "dfs.name" .) (include "dfs.preferredName" .) }}
{{- if and (include "dfs.otherStores" .) (include "dfs.hasSeveralPods" .) $mayHaveBeenAlone (not .Values.podsHaveStoreLabel) }}
{{- $pods := lookup "v1" "Pod" .Release.Namespace "" }}
{{- $isLabeled = not (empty $pods) }}
{{- range $pods.items }}
{{- if regexMatch (printf "^%s$" (include "dfs.podPattern" $)) .metadata.name }}
{{- $isLabeled = and $isLabeled (hasKey (.metadata.labels | default dict) "dfs/store") }}
{{- end }}
{{- end }}
{{- end }}
{{- include (ternary "dfs.storeSelector" "dfs.selector" $isLabeled) . }}
{{- end }}

{{- /* A pod that is older than the other stores has no label, and must still reach its peers. */}}
{{- define "dfs.networkPolicySelector" -}}
matchLabels: {{- include "dfs.selector" . | nindent 2 }}
{{- with include "dfs.otherStores" . }}
matchExpressions:
  - {key: dfs/store, operator: NotIn, values: {{ splitList " " . | toJson }}}
{{- end }}
{{- end -}}

apiVersion: v1
kind: Service
metadata:
  name: {{ include "dfs.peerService" . | toYaml }}
  labels: {{- include "dfs.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # A pod becomes ready only after it has found its peers by these names.
  publishNotReadyAddresses: true
  selector: {{- include "dfs.peerSelector" . | nindent 4 }}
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
    {{- with include "dfs.storeLabel" . | trim }}{{ nindent 4 . }}{{ end }}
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
  podSelector: {{- include "dfs.networkPolicySelector" . | nindent 4 }}
  policyTypes: [Ingress]
  ingress:
    # Each of these checks a key or a token of its own.
    - ports: [{port: s3}, {port: fs}, {port: metrics}]
    - from:
        - podSelector: {{- include "dfs.networkPolicySelector" . | nindent 12 }}
    {{- if include "dfs.hasCsi" . }}
        - podSelector: {matchLabels: {app.kubernetes.io/name: dfs-csi-controller}}
    - ports: [{port: 10809}] # it admits only clients with a key
    {{- end }}
{{- end }}
