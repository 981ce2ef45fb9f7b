{{- /* The mistakes for which a pod would not start, as far as the schema cannot express them.  This file renders nothing. */}}
{{- $values := .Values }}

{{- /* It takes a dict with `items`, and `path`, which is their name in the values. */}}
{{- define "dfs.requireDistinctNames" }}
{{- $names := dict }}
{{- range .items }}
{{- if hasKey $names .name }}
{{- fail (printf "%s: %s is listed twice" $.path .name) }}
{{- end }}
{{- $_ := set $names .name true }}
{{- end }}
{{- end }}

{{- include "dfs.requireDistinctNames" (dict "path" "buckets" "items" $values.buckets) }}
{{- include "dfs.requireDistinctNames" (dict "path" "users and roles" "items" (concat $values.users $values.roles)) }}
{{- include "dfs.requireDistinctNames" (dict "path" "fileSystems" "items" $values.fileSystems) }}

{{- $buckets := list }}
{{- range $bucket := $values.buckets }}
{{- $buckets = append $buckets .name }}
{{- include "dfs.requireDistinctNames" (dict "path" (printf "buckets: lifecycle of %s" .name) "items" .lifecycle) }}
{{- if and .retention (not .objectLock) }}
{{- fail (printf "buckets: the retention of %s needs objectLock, which cannot be taken back" .name) }}
{{- end }}
{{- if and .retention (gt (regexFind "[0-9]+" .retention | atoi) (ternary 100 36500 (hasSuffix "y" .retention))) }}
{{- fail (printf "buckets: the retention of %s is longer than 100 years" .name) }}
{{- end }}
{{- if and .objectLock (hasKey . "versioning") (not .versioning) }}
{{- fail (printf "buckets: %s has objectLock, and so must have versioning" .name) }}
{{- end }}
{{- if and (ne (.fs | default "none") "none") (or .versioning .objectLock .lifecycle (regexMatch "[1-9]" (.quota | default ""))) }}
{{- fail (printf "buckets: %s serves files, and so cannot have a quota, versioning, objectLock or lifecycle rules" .name) }}
{{- end }}
{{- range .lifecycle }}
{{- $rule := printf "buckets: the lifecycle rule %s of %s" .name $bucket.name }}
{{- if not (or .expireDays .noncurrentDays .uploadDays .expireMarkers) }}
{{- fail (printf "%s needs expireDays, noncurrentDays, uploadDays or expireMarkers" $rule) }}
{{- end }}
{{- if and .expireDays .expireMarkers }}
{{- fail (printf "%s can have only one of expireDays and expireMarkers" $rule) }}
{{- end }}
{{- if and .tags (or .uploadDays .expireMarkers) }}
{{- fail (printf "%s cannot filter uploads or delete markers by tags" $rule) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* A policy cannot tell a key's name from another's id. */}}
{{- $keys := list "admin" }}
{{- $taken := dict "admin" "rootUser" }}
{{- if $values.rootPassword }}
{{- $_ := set $taken $values.rootUser "rootUser" }}
{{- end }}
{{- range $user := $values.users }}
{{- $keys = append $keys .name }}
{{- range list .name (.id | default .name) | uniq }}
{{- if hasKey $taken . }}
{{- fail (printf "users: %s is the name or id of both %s and %s" . (get $taken .) $user.name) }}
{{- end }}
{{- $_ := set $taken . $user.name }}
{{- end }}
{{- end }}

{{- range $values.roles }}
{{- if and .trust (not (has .trust $keys)) }}
{{- fail (printf "roles: %s trusts %s, which is not among the users" .name .trust) }}
{{- end }}
{{- $url := printf "^%s://[][A-Za-z0-9._:-]+(/[^?# [:^ascii:]]*)?$" (ternary "https?" "https" (empty .caFile)) }}
{{- if and .issuer (not .jwksFile) (not (regexMatch $url .issuer)) }}
{{- fail (printf "roles: without jwksFile, the issuer of %s must be a URL in ASCII without a user or a query, and with caFile one of HTTPS" .name) }}
{{- end }}
{{- end }}

{{- range $list := list "users" "roles" }}
{{- range $key := get $values $list }}
{{- $levels := dict }}
{{- range $level, $right := list "none" "read" "write" "own" }}
{{- range get $key $right | default list }}
{{- if not (or (eq . "*") (has . $buckets)) }}
{{- fail (printf "%s: %s has a right to the bucket %s, which is not among the buckets" $list $key.name .) }}
{{- end }}
{{- if hasKey $levels . }}
{{- fail (printf "%s: %s has two rights to %s" $list $key.name .) }}
{{- end }}
{{- $_ := set $levels . $level }}
{{- end }}
{{- end }}
{{- if hasKey $levels "*" }}
{{- if or (hasKey $key "policy") (and $key.admin (get $levels "*")) }}
{{- fail (printf "%s: %s has a right to all buckets, and so can have neither a policy nor admin" $list $key.name) }}
{{- end }}
{{- range $bucket, $level := $levels }}
{{- if lt $level (get $levels "*") }}
{{- fail (printf "%s: the right of %s to %s does not limit that to all buckets; use a policy instead" $list $key.name $bucket) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
