{{- /* The specification of a StatefulSet.  It takes a dict with `root`, and `component`, which is "server" or "volume". */}}
{{- define "dfs.statefulSetSpec" -}}
{{- $ := .root -}}
{{- $values := $.Values -}}
{{- $isServer := eq .component "server" -}}
{{- /* The store is down while its only master is, so holding that one would only keep it out of the service for longer. */ -}}
{{- $canBeHeld := or (not $isServer) (gt (int $values.replicas) 1) -}}
{{- $hasClaims := and $values.persistence.enabled (not $values.persistence.existingClaim) -}}
serviceName: {{ include "dfs.peerService" $ | toYaml }}
replicas: {{ int (ternary $values.replicas $values.volumeServers $isServer) }}
# A new cluster waits for all its masters, so the first pod cannot become ready alone.
podManagementPolicy: Parallel
selector:
  matchLabels:
    {{- include "dfs.componentSelector" . | nindent 4 }}
template:
  metadata:
    labels:
      {{- $labels := print (include "dfs.componentSelector" .) (include "dfs.storeLabel" $) | fromYaml }}
      {{- merge $labels ($values.podLabels | default dict) | toYaml | nindent 6 }}
    {{- $own := dict }}
    {{- with include (print $.Template.BasePath "/secrets.yaml") $ | trim }}
    {{- $own = dict "checksum/secrets" (sha256sum .) }}
    {{- end }}
    {{- with merge $own ($values.podAnnotations | default dict) }}
    annotations: {{- toYaml . | nindent 6 }}
    {{- end }}
  spec:
    automountServiceAccountToken: false
    enableServiceLinks: false
    {{- if $canBeHeld }}
    # The preStop hook may wait this long for another pod.
    {{- /* The values that an upgrade reuses from an older chart lack this one. */}}
    terminationGracePeriodSeconds: {{ int ($values.terminationGracePeriodSeconds | default 86400) }}
    {{- else }}
    terminationGracePeriodSeconds: 120
    {{- end }}
    {{- if $values.affinity }}
    affinity: {{ toJson $values.affinity }}
    {{- else if $values.spreadOverNodes }}
    affinity:
      podAntiAffinity:
        requiredDuringSchedulingIgnoredDuringExecution:
          - topologyKey: kubernetes.io/hostname
            labelSelector:
              matchLabels:
                {{- include "dfs.storeSelector" $ | nindent 16 }}
    {{- end }}
    {{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
    {{- with get $values $field }}
    {{ $field }}: {{ toJson . }}
    {{- end }}
    {{- end }}
    {{- with $values.podSecurityContext }}
    securityContext: {{- ternary (omit . "runAsUser" "runAsGroup" "fsGroup") . $values.platformAssignsUser | toYaml | nindent 6 }}
    {{- end }}
    containers:
      - name: dfs
        image: {{ include "dfs.image" $ }}
        imagePullPolicy: {{ $values.image.pullPolicy }}
        {{- if not $isServer }}
        args: [server, -master=false, -fs] # the gateway relays the contents that this pod stores
        {{- end }}
        envFrom:
          - secretRef: {name: {{ $values.cluster.existingSecret | default (printf "%s-cluster" (include "dfs.name" $)) | quote }}}
        env:
          - name: POD
            valueFrom: {fieldRef: {fieldPath: metadata.name}}
          - name: NAMESPACE
            valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
          - {name: DFS_IP, value: "$(POD).{{ include "dfs.podDomain" $ }}"}
          - {name: DFS_IP_BIND, value: 0.0.0.0}
          - {name: DFS_WHITELIST, value: 127.0.0.1}
          {{- if not $values.manifestLayout }}
          - {name: DFS_METRICSPORT, value: "9327"}
          {{- end }}
          {{- with $values.watch.secretKeyRef }}
          - name: DFS_WATCH_TOKEN
            valueFrom: {secretKeyRef: {{ toJson . }}}
          {{- end }}
          {{- if $isServer }}
          {{- include "dfs.serverEnv" $ | nindent 10 }}
          {{- else }}
          - name: DFS_MASTER
            value: {{ include "dfs.masters" $ | quote }}
          {{- end }}
          {{- range $values.extraEnv }}
          - {{ toJson . }}
          {{- end }}
        ports:
          - {name: volume, containerPort: 8080}
          - {name: fs, containerPort: 18332}
          {{- if not $values.manifestLayout }}
          - {name: metrics, containerPort: 9327}
          {{- end }}
          {{- if $isServer }}
          - {name: master, containerPort: 9333}
          - {name: s3, containerPort: 8333}
          {{- end }}
        # These two ask about this process alone, so a lost quorum restarts no pod.
        startupProbe:
          exec: {command: [dfs, probe]}
          periodSeconds: 2
          timeoutSeconds: 10
          failureThreshold: 300
          {{- if $canBeHeld }}
          terminationGracePeriodSeconds: 120
          {{- end }}
        livenessProbe:
          exec: {command: [dfs, probe]}
          timeoutSeconds: 10
          failureThreshold: 6
          {{- if $canBeHeld }}
          terminationGracePeriodSeconds: 120
          {{- end }}
        # The pod serves S3, and its replicas have caught up, so an update or an eviction may stop the next pod.
        readinessProbe:
          httpGet: {path: /servingz, port: volume}
          periodSeconds: 2
          timeoutSeconds: 3
        {{- if $canBeHeld }}
        # A terminating pod keeps running until the others are ready.  conf/chart/files/pre-stop.sh has this script with its comments.
        lifecycle:
          preStop:
            exec:
              command:
                - sh
                - -c
                - |
                  {{- regexReplaceAll "(?m)^ *(#.*)?\n" ($.Files.Get "files/pre-stop.sh") "" | trim | nindent 18 }}
        {{- else }}
        # The service goes on sending S3 clients to a terminating pod for a moment.
        lifecycle:
          preStop:
            exec: {command: [sleep, "5"]}
        {{- end }}
        {{- range $field := list "resources" "securityContext" }}
        {{- with get $values $field }}
        {{ $field }}: {{- toYaml . | nindent 10 }}
        {{- end }}
        {{- end }}
        volumeMounts:
          - {name: data, mountPath: /data}
          {{- if and $isServer $values.tls.existingSecret }}
          - {name: tls, mountPath: /tls, readOnly: true}
          {{- end }}
          {{- range $values.extraVolumeMounts }}
          - {{ toJson . }}
          {{- end }}
    {{- $volumes := $values.extraVolumes }}
    {{- if not $values.persistence.enabled }}
    {{- $volumes = append $volumes (dict "name" "data" "emptyDir" dict) }}
    {{- else if not $hasClaims }}
    {{- $volumes = append $volumes (dict "name" "data" "persistentVolumeClaim" (dict "claimName" $values.persistence.existingClaim)) }}
    {{- end }}
    {{- if and $isServer $values.tls.existingSecret }}
    {{- /* dfs warns of a key that everyone can read.  The pod reads it through its fsGroup. */}}
    {{- $hasGroup := or $values.platformAssignsUser (get ($values.podSecurityContext | default dict) "fsGroup") }}
    {{- $secret := dict "secretName" $values.tls.existingSecret "defaultMode" (ternary 0444 0440 (empty $hasGroup)) }}
    {{- $volumes = append $volumes (dict "name" "tls" "secret" $secret) }}
    {{- end }}
    {{- with $volumes }}
    volumes: {{ toJson . }}
    {{- end }}
{{- if $hasClaims }}
volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      {{- with $values.persistence.storageClass }}
      storageClassName: {{ quote . }}
      {{- end }}
      resources:
        requests: {storage: {{ $values.persistence.size }}}
{{- end }}
{{- end }}

{{- /* It tells the next upgrade whether that replaces pods, and takes the same dict. */}}
{{- define "dfs.templateChecksum" -}}
{{ (include "dfs.statefulSetSpec" . | fromYaml).template | toJson | sha256sum }}
{{- end }}

{{- define "dfs.serverEnv" -}}
{{- $secret := .Values.existingSecret | default (include "dfs.name" .) -}}
- {name: DFS_S3, value: "true"}
- {name: DFS_FS, value: "true"}
- {name: DFS_NBD, value: "true"}
{{- if include "dfs.hasCsi" . }}
- {name: DFS_NBD_LISTEN, value: "0.0.0.0:10809"}
- {name: DFS_NBD_KEYSONLY, value: "true"}
{{- end }}
- name: DFS_MASTER_PEERS
  value: {{ include "dfs.masters" . | quote }}
- {name: DFS_MASTER_DEFAULTREPLICATION, value: {{ ternary "000" "002" (eq (int .Values.replicas) 1) | quote }}}
- {name: DFS_MASTER_VOLUMESIZELIMITMB, value: "1024"}
{{- if .Values.raiseReplication }}
- {name: DFS_MASTER_RAISEREPLICATION, value: "true"}
{{- end }}
{{- if not .Values.manifestLayout }}
- name: AWS_ACCESS_KEY_ID
  valueFrom: {secretKeyRef: {name: {{ quote $secret }}, key: {{ quote .Values.existingSecretKeys.rootUser }}}}
- name: AWS_SECRET_ACCESS_KEY
  valueFrom: {secretKeyRef: {name: {{ quote $secret }}, key: {{ quote .Values.existingSecretKeys.rootPassword }}}}
{{- end }}
{{- with .Values.domain }}
- {name: DFS_S3_DOMAIN, value: {{ quote . }}}
{{- end }}
{{- with .Values.trustedProxies }}
- {name: DFS_S3_TRUSTEDPROXIES, value: {{ join "," . | quote }}}
{{- end }}
{{- if .Values.tls.existingSecret }}
- {name: DFS_S3_CERT_FILE, value: /tls/tls.crt}
- {name: DFS_S3_KEY_FILE, value: /tls/tls.key}
{{- end }}
{{- include "dfs.provisioningEnv" . }}
{{- end }}
