{{- /* What users of csi.yaml create by hand.  The controller's pod fills the Secrets, and may change no others.  Helm leaves alone
what the chart does not set. */}}
{{- if and (include "dfs.hasCsi" .) (not .Values.manifestLayout) }}
{{- $name := include "dfs.name" . }}
{{- $secrets := list (print $name "-csi") (print $name "-csi-block") }}
{{- range $secrets }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ . }}
  labels: {{- include "dfs.selector" $ | nindent 4 }}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-csi-keys
rules:
  - {apiGroups: [""], resources: [secrets], resourceNames: {{ toJson $secrets }}, verbs: [get, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-csi-keys
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-csi-keys}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-csi-controller, namespace: {{ toYaml .Release.Namespace }}}
{{- if .Capabilities.APIVersions.Has "snapshot.storage.k8s.io/v1" }}
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: {{ toYaml .Values.csi.sharedClass.name }}
  annotations: {snapshot.storage.kubernetes.io/is-default-class: "true"}
driver: dfs.csi
deletionPolicy: Delete
{{- end }}
{{- end }}
