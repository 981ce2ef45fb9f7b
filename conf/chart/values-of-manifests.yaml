# `make manifests` renders conf/container/kubernetes.yaml, kubernetes-volumes.yaml and csi.yaml with these values.
manifestLayout: true
replicas: 3
volumeServers: 1
raiseReplication: false
cluster: {existingSecret: dfs}
service: {port: 8333}
resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {cpu: "2", memory: 1Gi}
