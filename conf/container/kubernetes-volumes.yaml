# Further volume servers for the cluster of kubernetes.yaml, which explains the settings.  Raise `replicas` to grow.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: dfs-volume
spec:
  serviceName: dfs
  replicas: 1
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: dfs, app.kubernetes.io/component: volume}
  template:
    metadata:
      # The first label gives a pod its DNS name, and puts it under the disruption budget.
      labels: {app.kubernetes.io/name: dfs, app.kubernetes.io/component: volume}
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
          args: [server, -master=false, -fs] # the gateway relays the contents that this pod stores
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
            - name: DFS_MASTER
              value: dfs-0.dfs.$(NAMESPACE).svc:9333,dfs-1.dfs.$(NAMESPACE).svc:9333,dfs-2.dfs.$(NAMESPACE).svc:9333
          ports:
            - {name: volume, containerPort: 8080}
            - {name: fs, containerPort: 18332}
          startupProbe:
            exec: {command: [dfs, probe]}
            periodSeconds: 5
            timeoutSeconds: 10
            failureThreshold: 120
          livenessProbe:
            exec: {command: [dfs, probe]}
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /servingz, port: volume}
            periodSeconds: 2
            timeoutSeconds: 3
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
