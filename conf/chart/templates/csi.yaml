{{- if include "dfs.hasCsi" . }}
{{- $csi := .Values.csi }}
{{- $name := include "dfs.name" . }}
{{- $namespace := toYaml .Release.Namespace }}
{{- $_ := required "csi lacks its defaults: upgrade with --reset-then-reuse-values, and not with --reuse-values" $csi.images }}
{{- if has .Values.persistence.storageClass (list $csi.sharedClass.name $csi.blockClass.name) }}
{{- fail "persistence.storageClass cannot be a class that this store provides" }}
{{- end }}
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: dfs.csi
spec:
  attachRequired: false
  fsGroupPolicy: File
  seLinuxMount: true
  # kubelet then passes a renewed key to the mounts of running pods.
  requiresRepublish: true
---
{{- $shared := dict "class" $csi.sharedClass "secret" "csi" "own" (dict "fileSystem" $csi.fileSystem) }}
{{- $block := dict "class" $csi.blockClass "secret" "csi-block" "own" (dict "disks" $csi.disks "csi.storage.k8s.io/fstype" $csi.blockClass.fsType) }}
{{- range list $shared $block }}
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: {{ toYaml .class.name }}
provisioner: dfs.csi
allowVolumeExpansion: true
{{- with .class.mountOptions }}
mountOptions: {{ toJson . }}
{{- end }}
parameters:
  {{- merge dict .own (.class.parameters | default dict) | toYaml | nindent 2 }}
  csi.storage.k8s.io/node-publish-secret-name: {{ $name }}-{{ .secret }}
  csi.storage.k8s.io/node-publish-secret-namespace: {{ $namespace }}
---
{{- end }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ $name }}-csi-node
  namespace: {{ $namespace }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: dfs-csi-node}
  template:
    metadata:
      labels: {app.kubernetes.io/name: dfs-csi-node}
    spec:
      # The mounts and the relays of disks outlive this pod, so they cannot use its process ids or its network.
      hostPID: true
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      # The mounts inherit the protection from the OOM killer that this class gives.
      priorityClassName: system-node-critical
      automountServiceAccountToken: false
      enableServiceLinks: false
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{ toJson . }}
      {{- end }}
      nodeSelector: {kubernetes.io/os: linux}
      tolerations:
        - operator: Exists
      containers:
        - name: dfs
          image: {{ include "dfs.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [csi, node, -nodeId=$(NODE), -cgroupDir=/cgroup, /registry/dfs.csi.sock]
          workingDir: /
          env:
            - name: NODE
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
          resources:
            requests: {cpu: 10m, memory: 32Mi}
          securityContext: {privileged: true, runAsUser: 0, runAsGroup: 0}
          volumeMounts:
            - {name: pods, mountPath: {{ $csi.kubeletDir }}/pods, mountPropagation: Bidirectional}
            - {name: raw-devices, mountPath: {{ $csi.kubeletDir }}/plugins/kubernetes.io/csi, mountPropagation: Bidirectional}
            - {name: devices, mountPath: /dev}
            - {name: relays, mountPath: /run/dfs-attach}
            - {name: registry, mountPath: /registry}
            - {name: state, mountPath: /run/dfs-csi}
            - {name: addresses, mountPath: /var/lib/dfs-addresses}
            - {name: cgroup, mountPath: /cgroup}
      volumes:
        - {name: pods, hostPath: {path: {{ $csi.kubeletDir }}/pods, type: Directory}}
        - {name: raw-devices, hostPath: {path: {{ $csi.kubeletDir }}/plugins/kubernetes.io/csi, type: DirectoryOrCreate}}
        - {name: devices, hostPath: {path: /dev, type: Directory}}
        - {name: relays, hostPath: {path: /run/dfs-attach, type: DirectoryOrCreate}}
        - {name: registry, hostPath: {path: {{ $csi.kubeletDir }}/plugins_registry, type: Directory}}
        - {name: state, hostPath: {path: /run/dfs-csi, type: DirectoryOrCreate}}
        - {name: addresses, hostPath: {path: /var/lib/dfs-addresses, type: DirectoryOrCreate}}
        - {name: cgroup, hostPath: {path: /sys/fs/cgroup, type: Directory}}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-csi-controller
  namespace: {{ $namespace }}
spec:
  strategy: {type: Recreate}
  selector:
    matchLabels: {app.kubernetes.io/name: dfs-csi-controller}
  template:
    metadata:
      labels: {app.kubernetes.io/name: dfs-csi-controller}
    spec:
      serviceAccountName: {{ $name }}-csi-controller
      enableServiceLinks: false
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{ toJson . }}
      {{- end }}
      # It has the cluster key, so it runs only on a node that has that key anyway.
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "dfs.storeSelector" . | nindent 18 }}
      {{- with .Values.tolerations }}
      tolerations: {{ toJson . }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        {{- if not .Values.platformAssignsUser }}
        runAsUser: 10001
        runAsGroup: 10001
        {{- end }}
        seccompProfile: {type: RuntimeDefault}
      {{- if not .Values.manifestLayout }}
      initContainers: {{- include "dfs.csiKeyContainers" . | nindent 8 }}
      {{- end }}
      containers:
        - name: dfs
          image: {{ include "dfs.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [csi, controller, /csi/csi.sock]
          {{- include "dfs.csiClientEnv" . | nindent 10 }}
          {{- include "dfs.csiUnprivileged" . | nindent 10 }}
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: scratch, mountPath: /scratch} # for the file system of a new block volume
        # The standard sidecars, as the Longhorn project publishes them.  Any other build of these versions will do.
        {{- $options := dict "provisioner" ", --worker-threads=16, --extra-create-metadata" "resizer" ", --handle-volume-inuse-error=false" }}
        {{- range list "provisioner" "resizer" "snapshotter" }}
        - name: {{ . }}
          image: {{ get $csi.images . | toYaml }}
          args: [--csi-address=/csi/csi.sock, --timeout=150s{{ get $options . }}]
          {{- include "dfs.csiUnprivileged" $ | nindent 10 }}
          volumeMounts:
            - {name: socket, mountPath: /csi}
        {{- end }}
      volumes:
        - {name: socket, emptyDir: {}}
        - {name: scratch, emptyDir: {}}
        {{- if not .Values.manifestLayout }}
        - {name: shared-key, secret: {secretName: {{ $name }}-csi}}
        - {name: block-key, secret: {secretName: {{ $name }}-csi-block}}
        {{- end }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-csi-controller
  namespace: {{ $namespace }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-csi-controller
rules:
  - {apiGroups: [""], resources: [persistentvolumes], verbs: [get, list, watch, create, patch, delete]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get, list, watch, update]}
  - {apiGroups: [""], resources: [persistentvolumeclaims/status], verbs: [patch]}
  - {apiGroups: [""], resources: [events], verbs: [create, update, patch]}
  - {apiGroups: [""], resources: [nodes], verbs: [get, list, watch]}
  - {apiGroups: [storage.k8s.io], resources: [storageclasses], verbs: [get, list, watch]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshots, volumesnapshotclasses], verbs: [get, list, watch]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshotcontents], verbs: [get, list, watch, update, patch]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshotcontents/status], verbs: [update, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}-csi-controller
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}-csi-controller}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-csi-controller, namespace: {{ $namespace }}}
{{- end }}
