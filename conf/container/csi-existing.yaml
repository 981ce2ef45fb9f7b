# A claim for a subvolume that exists, such as one that `dfs undo` has restored.  Replace HANDLE, and give both sizes its quota.
apiVersion: v1
kind: PersistentVolume
metadata:
  name: existing
spec:
  storageClassName: dfs
  accessModes: [ReadWriteMany]
  capacity: {storage: 1Gi}
  persistentVolumeReclaimPolicy: Retain
  # Without this, any new claim of the class could get the volume.
  claimRef: {name: shared, namespace: default}
  csi:
    driver: dfs.csi
    volumeHandle: HANDLE
    nodePublishSecretRef: {name: dfs-csi, namespace: default}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: shared
  namespace: default
spec:
  storageClassName: dfs
  volumeName: existing
  accessModes: [ReadWriteMany]
  resources:
    requests: {storage: 1Gi}
