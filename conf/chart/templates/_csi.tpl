{{- /* "true" if the chart installs the CSI driver.  The values that an upgrade reuses from an older chart have no `csi`. */}}
{{- define "dfs.hasCsi" -}}
{{ if (.Values.csi | default dict).enabled }}true{{ end }}
{{- end }}

{{- /* What a container of the controller's pod needs to call the cluster. */}}
{{- define "dfs.csiClientEnv" -}}
envFrom:
  - secretRef: {name: {{ .Values.cluster.existingSecret | default (printf "%s-cluster" (include "dfs.name" .)) | quote }}}
env:
  - name: NAMESPACE
    valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
  # The masters that it learns are kept for as long as the pod.
  - {name: XDG_STATE_HOME, value: /csi}
  - {name: TMPDIR, value: /scratch}
  - name: DFS_MASTER
    value: {{ include "dfs.masters" . | quote }}
{{- end }}

{{- define "dfs.csiUnprivileged" -}}
resources:
  requests: {cpu: 10m, memory: 64Mi}
securityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}
{{- end }}

{{- /* Only the cluster can make the keys of the nodes, so these containers put them into the chart's two empty Secrets.  A key
that a Secret has stays as it is.  One that an interrupted attempt has made is still in /scratch. */}}
{{- define "dfs.csiKeyContainers" -}}
{{- $name := include "dfs.name" . }}
{{- $gateways := include "dfs.masters" . | replace ":9333" ":10809" -}}
- name: keys
  image: {{ include "dfs.image" . }}
  imagePullPolicy: {{ .Values.image.pullPolicy }}
  {{- include "dfs.csiClientEnv" . | nindent 2 }}
    - {name: GATEWAYS, value: {{ quote $gateways }}}
    - {name: FILE_SYSTEM, value: {{ quote .Values.csi.fileSystem }}}
    - {name: DISKS, value: "{{ .Values.csi.disks }}*"}
  command:
    - sh
    - -ec
    - |
      umask 077
      cd /scratch
      for kind in shared block; do
        if [ -s /secrets/$kind/key ]; then cat /secrets/$kind/key >$kind; fi
      done
      if [ ! -s shared ]; then
        dfs fs info "$FILE_SYSTEM" >/dev/null 2>&1 || dfs fs create "$FILE_SYSTEM"
        dfs fs key new "$FILE_SYSTEM" -keyFile shared
      fi
      [ -s block ] || dfs nbd key new "$DISKS" -gateway "$GATEWAYS" -keyFile block
      secret() {
        printf -- '---\napiVersion: v1\nkind: Secret\nmetadata: {name: "%s", namespace: "%s"}\n' "$1" "$NAMESPACE"
        printf 'data: {key: "%s"}\n' "`base64 <$2 | tr -d '\n'`"
      }
      { secret {{ $name }}-csi shared; secret {{ $name }}-csi-block block; } >secrets.yaml
  {{- include "dfs.csiUnprivileged" . | nindent 2 }}
  volumeMounts:
    - {name: socket, mountPath: /csi}
    - {name: scratch, mountPath: /scratch}
    - {name: shared-key, mountPath: /secrets/shared}
    - {name: block-key, mountPath: /secrets/block}
- name: secrets
  image: {{ quote .Values.csi.images.kubectl }}
  command: [kubectl, apply, --server-side, --force-conflicts, --validate=false, --cache-dir=/scratch/cache, -f, /scratch/secrets.yaml]
  {{- include "dfs.csiUnprivileged" . | nindent 2 }}
  volumeMounts:
    - {name: scratch, mountPath: /scratch}
{{- end }}
