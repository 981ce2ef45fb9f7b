# The CSI driver for kubernetes.yaml in the namespace default.  docs/kubernetes.md creates its secrets.
# Replace the image with the name under which you have pushed it.  "make manifests" renders this file from conf/chart.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: dfs-csi-controller
  namespace: default
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: dfs
provisioner: dfs.csi
allowVolumeExpansion: true
parameters:
  fileSystem: kubernetes
  csi.storage.k8s.io/node-publish-secret-name: dfs-csi
  csi.storage.k8s.io/node-publish-secret-namespace: default
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: dfs-block
provisioner: dfs.csi
allowVolumeExpansion: true
mountOptions: ["discard"]
parameters:
  csi.storage.k8s.io/fstype: ext4
  disks: k8s-
  csi.storage.k8s.io/node-publish-secret-name: dfs-csi-block
  csi.storage.k8s.io/node-publish-secret-namespace: default
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: dfs-csi-controller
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
  name: dfs-csi-controller
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: dfs-csi-controller}
subjects:
  - {kind: ServiceAccount, name: dfs-csi-controller, namespace: default}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: dfs-csi-node
  namespace: default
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
      nodeSelector: {kubernetes.io/os: linux}
      tolerations:
        - operator: Exists
      containers:
        - name: dfs
          image: "dfs:0.10.0"
          imagePullPolicy: IfNotPresent
          args: [csi, node, -nodeId=$(NODE), -cgroupDir=/cgroup, /registry/dfs.csi.sock]
          workingDir: /
          env:
            - name: NODE
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
          resources:
            requests: {cpu: 10m, memory: 32Mi}
          securityContext: {privileged: true, runAsUser: 0, runAsGroup: 0}
          volumeMounts:
            - {name: pods, mountPath: /var/lib/kubelet/pods, mountPropagation: Bidirectional}
            - {name: raw-devices, mountPath: /var/lib/kubelet/plugins/kubernetes.io/csi, mountPropagation: Bidirectional}
            - {name: devices, mountPath: /dev}
            - {name: relays, mountPath: /run/dfs-attach}
            - {name: registry, mountPath: /registry}
            - {name: state, mountPath: /run/dfs-csi}
            - {name: addresses, mountPath: /var/lib/dfs-addresses}
            - {name: cgroup, mountPath: /cgroup}
      volumes:
        - {name: pods, hostPath: {path: /var/lib/kubelet/pods, type: Directory}}
        - {name: raw-devices, hostPath: {path: /var/lib/kubelet/plugins/kubernetes.io/csi, type: DirectoryOrCreate}}
        - {name: devices, hostPath: {path: /dev, type: Directory}}
        - {name: relays, hostPath: {path: /run/dfs-attach, type: DirectoryOrCreate}}
        - {name: registry, hostPath: {path: /var/lib/kubelet/plugins_registry, type: Directory}}
        - {name: state, hostPath: {path: /run/dfs-csi, type: DirectoryOrCreate}}
        - {name: addresses, hostPath: {path: /var/lib/dfs-addresses, type: DirectoryOrCreate}}
        - {name: cgroup, hostPath: {path: /sys/fs/cgroup, type: Directory}}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: dfs-csi-controller
  namespace: default
spec:
  strategy: {type: Recreate}
  selector:
    matchLabels: {app.kubernetes.io/name: dfs-csi-controller}
  template:
    metadata:
      labels: {app.kubernetes.io/name: dfs-csi-controller}
    spec:
      serviceAccountName: dfs-csi-controller
      enableServiceLinks: false
      # It has the cluster key, so it runs only on a node that has that key anyway.
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: dfs
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: dfs
          image: "dfs:0.10.0"
          imagePullPolicy: IfNotPresent
          args: [csi, controller, /csi/csi.sock]
          envFrom:
            - secretRef: {name: "dfs"}
          env:
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            # The masters that it learns are kept for as long as the pod.
            - {name: XDG_STATE_HOME, value: /csi}
            - {name: TMPDIR, value: /scratch}
            - name: DFS_MASTER
              value: "dfs-0.dfs.$(NAMESPACE).svc:9333,dfs-1.dfs.$(NAMESPACE).svc:9333,dfs-2.dfs.$(NAMESPACE).svc:9333"
          resources:
            requests: {cpu: 10m, memory: 64Mi}
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: scratch, mountPath: /scratch} # for the file system of a new block volume
        # The standard sidecars, as the Longhorn project publishes them.  Any other build of these versions will do.
        - name: provisioner
          image: longhornio/csi-provisioner:v5.3.0-20251030
          args: [--csi-address=/csi/csi.sock, --timeout=150s, --worker-threads=16, --extra-create-metadata]
          resources:
            requests: {cpu: 10m, memory: 64Mi}
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: socket, mountPath: /csi}
        - name: resizer
          image: longhornio/csi-resizer:v1.14.0-20251030
          args: [--csi-address=/csi/csi.sock, --timeout=150s, --handle-volume-inuse-error=false]
          resources:
            requests: {cpu: 10m, memory: 64Mi}
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: socket, mountPath: /csi}
        - name: snapshotter
          image: longhornio/csi-snapshotter:v8.3.0-20250709
          args: [--csi-address=/csi/csi.sock, --timeout=150s]
          resources:
            requests: {cpu: 10m, memory: 64Mi}
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: socket, mountPath: /csi}
      volumes:
        - {name: socket, emptyDir: {}}
        - {name: scratch, emptyDir: {}}
---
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
