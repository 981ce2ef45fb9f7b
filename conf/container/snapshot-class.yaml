# The snapshot class dfs.  It is not in csi.yaml, because a cluster without the snapshot controller's definitions rejects it.
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: dfs
  annotations: {snapshot.storage.kubernetes.io/is-default-class: "true"}
driver: dfs.csi
deletionPolicy: Delete
