# Three nodes with three replicas, and S3 at the service dfs-s3.  docs/containers.md creates the secret.
apiVersion: v1
kind: Service
metadata:
  name: dfs
spec:
  clusterIP: None
  # A pod becomes ready only after it has found its peers by these names.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: dfs}
  ports:
    - {name: master, port: 9333}
    - {name: volume, port: 8080}
    - {name: fs, port: 18332, targetPort: fs}
---
apiVersion: v1
kind: Service
metadata:
  name: dfs-s3
spec:
  selector: {app.kubernetes.io/name: dfs}
  ports:
    # The name selects only the pods that have such a port, and so not those of kubernetes-volumes.yaml.
    - {name: s3, port: 8333, targetPort: s3}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: dfs
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: dfs}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: dfs
spec:
  serviceName: dfs
  replicas: 3
  # A new cluster waits for all its masters, so the first pod cannot become ready alone.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: dfs}
  template:
    metadata:
      labels: {app.kubernetes.io/name: dfs}
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 120
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: dfs}
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: dfs
          image: dfs:0.6.0 # replace it with the name under which you have pushed the image
          envFrom:
            - secretRef: {name: dfs}
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: DFS_IP, value: "$(POD).dfs.$(NAMESPACE).svc"}
            - {name: DFS_IP_BIND, value: 0.0.0.0}
            - {name: DFS_WHITELIST, value: 127.0.0.1}
            - {name: DFS_S3, value: "true"}
            - {name: DFS_FS, value: "true"}
            - {name: DFS_NBD, value: "true"}
            - name: DFS_MASTER_PEERS
              value: dfs-0.dfs.$(NAMESPACE).svc:9333,dfs-1.dfs.$(NAMESPACE).svc:9333,dfs-2.dfs.$(NAMESPACE).svc:9333
            - {name: DFS_MASTER_DEFAULTREPLICATION, value: "002"}
            - {name: DFS_MASTER_VOLUMESIZELIMITMB, value: "1024"}
          ports:
            - {name: master, containerPort: 9333}
            - {name: volume, containerPort: 8080}
            - {name: s3, containerPort: 8333}
            - {name: fs, containerPort: 18332}
          # These two ask about this process alone, so a lost quorum restarts no pod.
          startupProbe:
            exec: {command: [dfs, probe]}
            periodSeconds: 5
            timeoutSeconds: 10
            failureThreshold: 120
          livenessProbe:
            exec: {command: [dfs, probe]}
            timeoutSeconds: 10
            failureThreshold: 6
          # The pod serves S3, and its replicas have caught up, so an update or an eviction may stop the next pod.
          readinessProbe:
            httpGet: {path: /servingz, port: volume}
            periodSeconds: 2
            timeoutSeconds: 3
          # The service goes on sending S3 clients to a terminating pod for a moment.
          lifecycle:
            preStop:
              exec: {command: [sleep, "5"]}
          resources:
            requests: {cpu: 500m, memory: 1Gi}
            limits: {cpu: "2", memory: 1Gi}
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 100Gi}
