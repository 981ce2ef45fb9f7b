# docs/helm.md is the guide.  Quote every value that is text, because YAML reads 010 and 1e3 as numbers.

# The nodes with a master: 1, 3 or 5.  With 3 or 5, new data gets three replicas.  It can be raised, but not lowered.
replicas: 1
# After growth from one pod, the existing data gets three replicas too.  A collection whose policy names a replication keeps it.
raiseReplication: true
# Further pods that only store data.
volumeServers: 0
# With true, `helm upgrade` also replaces pods while some are not ready, as it must to fix a pod that cannot start.
allowUnreadyPods: false
# A deleted pod keeps running for up to this long while another is not ready.  It is at least 120, which the pod of a single master has.
terminationGracePeriodSeconds: 86400
# With true, admission policies reject an update's deletion of such a pod.  They need Kubernetes 1.30, and belong to no namespace.
updateGuard: false

image:
  repository: dfs # the name under which you have pushed the image
  tag: "" # the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []
fullnameOverride: ""
# For several stores in one release under `helm template`: true says that no running pod of this store lacks the label dfs/store.
podsHaveStoreLabel: false
# The DNS domain of Kubernetes, which is part of the pods' addresses.  "" works with any, but each start then waits for the name server.
clusterDomain: cluster.local
# The names, selectors and ports of conf/container/kubernetes.yaml, with all keys in cluster.existingSecret.  It cannot change later.
manifestLayout: false

# The admin key of S3.  Give either the password, or a Secret with both.
rootUser: admin
rootPassword: "" # 8 to 128 characters, without spaces
existingSecret: ""
existingSecretKeys:
  rootUser: rootUser
  rootPassword: rootPassword

# The keys between the servers, which applications never need.  Give either a random text of 32 or more characters from which they
# are derived, or a Secret with DFS_CLUSTER_KEY, DFS_JWT_SIGNING_KEY and DFS_JWT_SIGNING_READ_KEY.  With several pods, it must not change.
cluster:
  secret: ""
  existingSecret: ""

# Each start creates these, and removes no data.  `man dfs-s3` and `man dfs-fs` explain the settings.  Access that is deleted here
# ends.  Any other setting that is omitted stays as it is; an empty `policy`, `lifecycle` or `cors` removes it.
buckets: []
#  - {name: photos, quota: 100Gi, versioning: true, public: false}
#  - {name: shared, fs: home} # serves the files of that file system
#  - name: audit
#    objectLock: true
#    retention: governance 30d
#    policy: {Version: "2012-10-17", Statement: [...]}
#    lifecycle:
#      - {name: old-logs, prefix: logs/, tags: {keep: "no"}, expireDays: 90, noncurrentDays: 7, noncurrentKept: 3}
#      - {name: tidy, uploadDays: 2, expireMarkers: true}
#    cors:
#      - {name: site, origins: ["https://example.org"], methods: [GET, PUT], headers: ["*"], exposeHeaders: [ETag], maxAgeSeconds: 600}
users: []
#  - name: app
#    secretKeyRef: {name: app-s3, key: secret}
#    write: [photos] # or read, own; ["*"] means all buckets
#    # also id, create, admin and policy
roles: []
#  - {name: reader, trust: app, read: [photos]}
#  - {name: ci, issuer: "https://issuer.example.org", audience: dfs, subject: "repo:team/*", write: [photos]}
#    # also policy, and jwksFile or caFile, whose files come from extraVolumes
fileSystems: []
#  - {name: home, quota: 1t, files: 10000000, owner: "1000:1000"}

# The CSI driver, with a class for shared volumes and one for block volumes; see docs/kubernetes.md.  A Kubernetes cluster can have
# it only once.  It needs the right to create objects outside the namespace, and the namespace must admit privileged pods.
csi:
  enabled: false
  kubeletDir: /var/lib/kubelet
  # These two cannot change later.  The first is created if it does not exist, and the second begins the name of each disk.
  fileSystem: kubernetes
  disks: k8s-
  # `man dfs-csi` has the parameters, such as {rate: 100m, iops: "5000"}.  Kubernetes lets no one change those of a class.
  sharedClass: {name: dfs, parameters: {}, mountOptions: []}
  blockClass: {name: dfs-block, fsType: ext4, parameters: {}, mountOptions: [discard]}
  images:
    provisioner: longhornio/csi-provisioner:v5.3.0-20251030
    resizer: longhornio/csi-resizer:v1.14.0-20251030
    snapshotter: longhornio/csi-snapshotter:v8.3.0-20250709
    kubectl: registry.k8s.io/kubectl:v1.34.1

persistence:
  enabled: true # without it, a pod loses its data when it is deleted
  size: 100Gi
  storageClass: ""
  existingClaim: "" # only for a single pod

service:
  type: ClusterIP
  port: 9000
  annotations: {}
ingress:
  enabled: false
  className: ""
  host: ""
  tlsSecret: ""
  annotations:
    nginx.ingress.kubernetes.io/proxy-body-size: "0"
    nginx.ingress.kubernetes.io/proxy-request-buffering: "off"
domain: "" # for requests that name their bucket as BUCKET.domain
trustedProxies: []
tls:
  existingSecret: "" # with tls.crt and tls.key; the S3 port then serves only HTTPS, which an ingress other than nginx must be told

# A token that can read the metrics and the status page, and do nothing else.
watch:
  secretKeyRef: {} # {name: dfs-watch, key: token}
serviceMonitor:
  enabled: false # it needs watch.secretKeyRef
  labels: {}
  alertIfAbsent: false # adds a PrometheusRule, with the same labels, that fires while this store has no pod
# Admits only the pods of this store to the ports between the servers.
networkPolicy:
  enabled: false

resources:
  requests: {cpu: 100m, memory: 512Mi}
  limits: {memory: 512Mi}
# For OpenShift: this omits runAsUser, runAsGroup and fsGroup.  A parent chart's values cannot remove them with null.
platformAssignsUser: false
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}

# Each pod needs a worker node of its own, unless this is false or `affinity` is set.
spreadOverNodes: true
affinity: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
podLabels: {}
podAnnotations: {}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
