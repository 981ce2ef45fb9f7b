# docs/helm.md is the guide.  Quote every value that is text, because YAML reads 010 and 1e3 as numbers.

# The nodes with a master: 1, 3 or 5.  With 3 or 5, new data gets three replicas.  It can be raised, but not lowered.
replicas: 1
# Further pods that only store data.
volumeServers: 0

image:
  repository: dfs # the name under which you have pushed the image
  tag: "" # the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []
fullnameOverride: ""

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

# Each start creates these, and removes nothing.
buckets: []
#  - {name: photos, quota: 100g, versioning: true, public: false}
users: []
#  - name: app
#    secretKeyRef: {name: app-s3, key: secret}
#    write: [photos] # or read, own, none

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
# Admits only the pods of this release to the ports between the servers.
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
