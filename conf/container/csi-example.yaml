# Two pods that append to one file of a shared volume.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: shared
spec:
  storageClassName: dfs
  accessModes: [ReadWriteMany]
  resources:
    requests: {storage: 1Gi}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: writers
spec:
  replicas: 2
  selector:
    matchLabels: {app.kubernetes.io/name: writers}
  template:
    metadata:
      labels: {app.kubernetes.io/name: writers}
    spec:
      securityContext: {runAsUser: 1000, fsGroup: 2000}
      containers:
        - name: writer
          image: dfs:0.10.0 # or any other that has a shell
          command: [sh, -ec, 'trap exit TERM; while sleep 1; do hostname >>/shared/log; done']
          volumeMounts:
            - {name: shared, mountPath: /shared}
      volumes:
        - {name: shared, persistentVolumeClaim: {claimName: shared}}
