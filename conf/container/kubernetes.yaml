# Three nodes with three replicas, and S3 at the service dfs-s3.  docs/containers.md creates the secret.
# Replace the image with the name under which you have pushed it.  "make manifests" renders this file from conf/chart.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: dfs-updates.pods
  labels:
    app.kubernetes.io/name: dfs
  annotations: {argocd.argoproj.io/sync-wave: "-1"}
spec:
  paramKind: {apiVersion: v1, kind: Pod}
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], operations: [DELETE], resources: [pods]}
    objectSelector:
      matchLabels:
        app.kubernetes.io/name: dfs
      matchExpressions:
        - {key: app.kubernetes.io/instance, operator: DoesNotExist}
  matchConditions:
    - name: is-of-this-store
      expression: oldObject.metadata.name.matches('^dfs(-volume)?-[0-9]+$')
    # The controller's user depends on the distribution.  But kubectl, the garbage collector and the deletion of a namespace
    # give a propagation policy, and the loss of a node and a preemption first mark the pod.
    - name: is-an-update
      expression: >-
        !has(request.options.propagationPolicy) &&
        !oldObject.status.?conditions.orValue([]).exists(c, c.type == 'DisruptionTarget' && c.status == 'True')
    - name: stops-a-process
      expression: >-
        !has(oldObject.metadata.deletionTimestamp) && oldObject.status.phase == 'Running' &&
        !oldObject.status.?containerStatuses.orValue([]).exists(c, c.name == 'dfs' && !has(c.state.running))
  validations:
    - expression: >-
        !oldObject.status.?conditions.orValue([]).exists(c, c.type == 'Ready' && c.status == 'True') ||
        params.metadata.name == oldObject.metadata.name || !params.metadata.name.matches('^dfs(-volume)?-[0-9]+$') ||
        !has(params.metadata.deletionTimestamp) &&
        params.status.?conditions.orValue([]).exists(c, c.type == 'Ready' && c.status == 'True')
      messageExpression: "'the update waits until ' + params.metadata.name + ' is ready'"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: dfs-updates.sets
  labels:
    app.kubernetes.io/name: dfs
  annotations: {argocd.argoproj.io/sync-wave: "-1"}
spec:
  paramKind: {apiVersion: apps/v1, kind: StatefulSet}
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], operations: [DELETE], resources: [pods]}
    objectSelector:
      matchLabels:
        app.kubernetes.io/name: dfs
      matchExpressions:
        - {key: app.kubernetes.io/instance, operator: DoesNotExist}
  matchConditions:
    - name: is-of-this-store
      expression: oldObject.metadata.name.matches('^dfs(-volume)?-[0-9]+$')
    # The controller's user depends on the distribution.  But kubectl, the garbage collector and the deletion of a namespace
    # give a propagation policy, and the loss of a node and a preemption first mark the pod.
    - name: is-an-update
      expression: >-
        !has(request.options.propagationPolicy) &&
        !oldObject.status.?conditions.orValue([]).exists(c, c.type == 'DisruptionTarget' && c.status == 'True')
    - name: stops-a-process
      expression: >-
        !has(oldObject.metadata.deletionTimestamp) && oldObject.status.phase == 'Running' &&
        !oldObject.status.?containerStatuses.orValue([]).exists(c, c.name == 'dfs' && !has(c.state.running))
  variables:
    - name: isReady
      expression: oldObject.status.?conditions.orValue([]).exists(c, c.type == 'Ready' && c.status == 'True')
    - name: isMember
      expression: oldObject.metadata.name.matches('^' + params.metadata.name + '-[0-9]+$')
    # Only a pod's own StatefulSet shows that it is being scaled away, so the other one holds back only ready pods.
    - name: isExempt
      expression: >-
        variables.isMember ? int(oldObject.metadata.name.substring(size(params.metadata.name) + 1)) >= params.spec.replicas : !variables.isReady
  validations:
    # The policy for pods cannot see one that is missing, or that the controller has only just created.
    - expression: >-
        variables.isExempt || params.status.?readyReplicas.orValue(0) + (variables.isReady ? 0 : 1) >= params.spec.replicas
      messageExpression: "'the update waits until the pods of ' + params.metadata.name + ' are ready'"
    # Without an order, each of the two StatefulSets could stop a pod in the same moment.
    - expression: >-
        params.metadata.name != 'dfs' || variables.isMember || variables.isExempt ||
        params.status.?observedGeneration.orValue(0) == params.metadata.generation &&
        params.status.?updatedReplicas.orValue(0) >= params.spec.replicas
      messageExpression: "'the update waits until the pods of ' + params.metadata.name + ' have been replaced'"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: dfs-updates.pods
  labels:
    app.kubernetes.io/name: dfs
  annotations: {argocd.argoproj.io/sync-wave: "-1"}
spec:
  policyName: dfs-updates.pods
  validationActions: [Deny]
  paramRef:
    parameterNotFoundAction: Allow
    selector:
      matchLabels:
        app.kubernetes.io/name: dfs
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: dfs-updates.sets
  labels:
    app.kubernetes.io/name: dfs
  annotations: {argocd.argoproj.io/sync-wave: "-1"}
spec:
  policyName: dfs-updates.sets
  validationActions: [Deny]
  paramRef:
    parameterNotFoundAction: Allow
    selector:
      matchLabels:
        app.kubernetes.io/name: dfs
        dfs/update-guard: "dfs"
---
apiVersion: v1
kind: Service
metadata:
  name: dfs
  labels:
    app.kubernetes.io/name: dfs
spec:
  clusterIP: None
  # A pod becomes ready only after it has found its peers by these names.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: dfs
  ports:
    - {name: master, port: 9333, targetPort: master}
    - {name: volume, port: 8080}
    - {name: fs, port: 18332, targetPort: fs}
---
apiVersion: v1
kind: Service
metadata:
  name: dfs-s3
  labels:
    app.kubernetes.io/name: dfs
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: dfs
  ports:
    # The name selects only the pods that have such a port, and so no further volume servers.
    - {name: s3, port: 8333, targetPort: s3}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: dfs
  labels:
    app.kubernetes.io/name: dfs
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: dfs
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: dfs
  labels:
    app.kubernetes.io/name: dfs
    dfs/update-guard: "dfs"
spec:
  serviceName: dfs
  replicas: 3
  # A new cluster waits for all its masters, so the first pod cannot become ready alone.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: dfs
  template:
    metadata:
      labels:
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
            - {name: DFS_S3, value: "true"}
            - {name: DFS_FS, value: "true"}
            - {name: DFS_NBD, value: "true"}
            - name: DFS_MASTER_PEERS
              value: "dfs-0.dfs.$(NAMESPACE).svc:9333,dfs-1.dfs.$(NAMESPACE).svc:9333,dfs-2.dfs.$(NAMESPACE).svc:9333"
            - {name: DFS_MASTER_DEFAULTREPLICATION, value: "002"}
            - {name: DFS_MASTER_VOLUMESIZELIMITMB, value: "1024"}
          ports:
            - {name: volume, containerPort: 8080}
            - {name: fs, containerPort: 18332}
            - {name: master, containerPort: 9333}
            - {name: s3, containerPort: 8333}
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
