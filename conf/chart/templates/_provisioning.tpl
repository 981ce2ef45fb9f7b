{{- /* The declarations of dfs-s3(8) and dfs-fs(8).  The schema admits no quote, semicolon, dollar sign or control character in
their texts, so no value can begin a comment, a variable, or another line. */}}

{{- /* It takes a dict with `of`, which is an item of the values, and `names`, the settings that it may have. */}}
{{- define "dfs.settings" -}}
{{- range $name := .names }}
{{- if hasKey $.of $name }}
{{- $value := get $.of $name }}
{{- if kindIs "map" $value }}
{{- $pairs := list }}
{{- range $key, $text := $value }}
{{- $pairs = append $pairs (printf "%s=%s" $key $text) }}
{{- end }}
{{- $value = $pairs }}
{{- end }}
{{- if kindIs "slice" $value }}
{{- $value = join "," $value }}
{{- end }}
{{- if kindIs "bool" $value }}
{{ $name }} = {{ $value }}
{{- else if kindIs "string" $value }}
{{- range splitList "," $value }}
{{- if gt (len .) 170 }}
{{- fail (printf "%s of %s has more than 170 bytes without a comma" $name $.of.name) }}
{{- end }}
{{- end }}
{{ $name }} = "{{ $value }}"
{{- else }}
{{ $name }} = {{ int64 $value }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- /* It takes a dict with `of`, and `variable`, which has the policy. */}}
{{- define "dfs.policySetting" -}}
{{- if .of.policy }}
policyVariable = {{ .variable }}
{{- else if hasKey .of "policy" }}
policy = none
{{- end }}
{{- end }}

{{- define "dfs.rights" -}}
{{- range $right := list "read" "write" "own" "none" }}
{{- range get $ $right | default list }}
{{ $right }} = {{ . }}
{{- end }}
{{- end }}
{{- end }}

{{- define "dfs.s3Declarations" -}}
{{- range $index, $bucket := .Values.buckets }}
[bucket {{ $bucket.name }}]
{{- include "dfs.settings" (dict "of" $bucket "names" (list "fs" "implicitDirs" "quota" "versioning" "public" "objectLock" "retention")) }}
{{- include "dfs.policySetting" (dict "of" $bucket "variable" (printf "POLICY_OF_BUCKETS_%d" $index)) }}
{{- range list "lifecycle" "cors" }}
{{- if and (hasKey $bucket .) (not (get $bucket .)) }}
{{ . }} = none
{{- end }}
{{- end }}
{{- range $bucket.lifecycle }}
[lifecycle {{ $bucket.name }} {{ .name }}]
{{- include "dfs.settings" (dict "of" . "names" (omit . "name" | keys | sortAlpha)) }}
{{- end }}
{{- range $bucket.cors }}
[cors {{ $bucket.name }} {{ .name }}]
{{- include "dfs.settings" (dict "of" . "names" (omit . "name" | keys | sortAlpha)) }}
{{- end }}
{{- end }}
{{- range $index, $user := .Values.users }}
[key {{ $user.name }}]
secretVariable = USER_SECRET_{{ $index }}
{{- include "dfs.settings" (dict "of" $user "names" (list "id" "admin" "create")) }}
{{- include "dfs.policySetting" (dict "of" $user "variable" (printf "POLICY_OF_USERS_%d" $index)) }}
{{- include "dfs.rights" $user }}
{{- end }}
{{- range $index, $role := .Values.roles }}
[role {{ $role.name }}]
{{- include "dfs.settings" (dict "of" $role "names" (list "trust" "issuer" "audience" "subject" "jwksFile" "caFile")) }}
{{- include "dfs.policySetting" (dict "of" $role "variable" (printf "POLICY_OF_ROLES_%d" $index)) }}
{{- include "dfs.rights" $role }}
{{- end }}
{{- end }}

{{- define "dfs.fsDeclarations" -}}
{{- range .Values.fileSystems }}
[fs {{ .name }}]
{{- include "dfs.settings" (dict "of" . "names" (list "quota" "files" "owner")) }}
{{- end }}
{{- end }}

{{- /* Kubernetes expands $(NAME) in a variable's value, and turns $$ into $. */}}
{{- define "dfs.provisioningEnv" -}}
{{- range $index, $user := .Values.users }}
- name: USER_SECRET_{{ $index }}
  valueFrom: {secretKeyRef: {{ toJson $user.secretKeyRef }}}
{{- end }}
{{- range $list := list "buckets" "users" "roles" }}
{{- range $index, $item := get $.Values $list }}
{{- with $item.policy }}
- {name: POLICY_OF_{{ upper $list }}_{{ $index }}, value: {{ toJson . | replace "$" "$$" | toJson }}}
{{- end }}
{{- end }}
{{- end }}
{{- with include "dfs.s3Declarations" . | trim }}
- {name: DFS_S3_PROVISION_TEXT, value: {{ quote . }}}
{{- end }}
{{- with include "dfs.fsDeclarations" . | trim }}
- {name: DFS_FS_PROVISION_TEXT, value: {{ quote . }}}
{{- end }}
{{- end }}
