{{- /* A pod's name with its suffixes must fit a label of 63 characters. */}}
{{- define "dfs.name" -}}
{{- $name := ternary .Release.Name (printf "%s-dfs" .Release.Name) (contains "dfs" .Release.Name) -}}
{{- .Values.fullnameOverride | default $name | trunc 40 | trimSuffix "-" -}}
{{- end }}

{{- /* Selectors cannot change, so they have no version. */}}
{{- define "dfs.selector" -}}
app.kubernetes.io/name: dfs
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "dfs.labels" -}}
{{ include "dfs.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{- /* The headless service, which gives each pod its address.  The plain name is that of S3, as in MinIO's chart. */}}
{{- define "dfs.peerService" -}}
{{ include "dfs.name" . }}-peers
{{- end }}

{{- define "dfs.masters" -}}
{{- $masters := list -}}
{{- range until (int .Values.replicas) -}}
{{- $masters = append $masters (printf "%s-%d.%s.%s.svc:9333" (include "dfs.name" $) . (include "dfs.peerService" $) $.Release.Namespace) -}}
{{- end -}}
{{ join "," $masters }}
{{- end }}

{{- /* The schema admits only plain words here, so no value can begin another line or section. */}}
{{- define "dfs.provisioning" -}}
{{- range $bucket := .Values.buckets }}
[bucket {{ $bucket.name }}]
{{- range list "quota" "versioning" "public" }}
{{- if hasKey $bucket . }}
{{ . }} = {{ get $bucket . }}
{{- end }}
{{- end }}
{{- end }}
{{- range $index, $user := .Values.users }}
[key {{ $user.name }}]
secretVariable = USER_SECRET_{{ $index }}
{{- range list "id" "admin" "create" }}
{{- if hasKey $user . }}
{{ . }} = {{ get $user . }}
{{- end }}
{{- end }}
{{- range list "read" "write" "own" "none" }}
{{- if get $user . }}
{{ . }} = {{ get $user . | join "," }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
