# Further volume servers for the cluster of kubernetes.yaml.  Raise "replicas" to grow.
# Replace the image with the name under which you have pushed it.  "make manifests" renders this file from conf/chart.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: dfs-volume
  labels:
    app.kubernetes.io/name: dfs
    dfs/update-guard: "dfs"
spec:
  serviceName: dfs
  replicas: 1
  # A new cluster waits for all its masters, so the first pod cannot become ready alone.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: dfs
      app.kubernetes.io/component: volume
  template:
    metadata:
      labels:
        app.kubernetes.io/component: volume
        app.kubernetes.io/name: dfs
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 120
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: dfs
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: dfs
          image: "dfs:0.8.0"
          imagePullPolicy: IfNotPresent
          args: [server, -master=false, -fs] # the gateway relays the contents that this pod stores
          envFrom:
            - secretRef: {name: "dfs"}
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: DFS_IP, value: "$(POD).dfs.$(NAMESPACE).svc"}
            - {name: DFS_IP_BIND, value: 0.0.0.0}
            - {name: DFS_WHITELIST, value: 127.0.0.1}
            - name: DFS_MASTER
              value: "dfs-0.dfs.$(NAMESPACE).svc:9333,dfs-1.dfs.$(NAMESPACE).svc:9333,dfs-2.dfs.$(NAMESPACE).svc:9333"
          ports:
            - {name: volume, containerPort: 8080}
            - {name: fs, containerPort: 18332}
          # These two ask about this process alone, so a lost quorum restarts no pod.
          startupProbe:
            exec: {command: [dfs, probe]}
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 300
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
            limits:
              cpu: "2"
              memory: 1Gi
            requests:
              cpu: 500m
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          volumeMounts:
            - {name: data, mountPath: /data}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 100Gi}
