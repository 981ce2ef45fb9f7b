# Three nodes on one machine, with three replicas, and S3 at 127.0.0.1:8333, 8334 and 8335.  See docs/containers.md.
# They found the cluster by first contact, and keep its key in their volumes.
name: dfs-cluster

x-node: &node
  image: dfs:0.10.0
  pull_policy: never
  mem_limit: 1g
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # Podman's default image format drops the health check of the Dockerfile.
  healthcheck: {test: [CMD, dfs, probe], interval: 10s, timeout: 10s, start_period: 1m}
  restart: unless-stopped
  stop_grace_period: 2m

x-environment: &environment
  DFS_IP_BIND: 0.0.0.0
  DFS_WHITELIST: 127.0.0.1
  DFS_S3: "true"
  DFS_FS: "true"
  DFS_NBD: "true"
  DFS_MASTER_PEERS: dfs1:9333,dfs2:9333,dfs3:9333
  DFS_MASTER_VOLUMESIZELIMITMB: "1024"

services:
  dfs1:
    <<: *node
    environment: {<<: *environment, DFS_IP: dfs1}
    ports: ["127.0.0.1:8333:8333"]
    volumes: ["data1:/data"]
  dfs2:
    <<: *node
    environment: {<<: *environment, DFS_IP: dfs2}
    ports: ["127.0.0.1:8334:8333"]
    volumes: ["data2:/data"]
  dfs3:
    <<: *node
    environment: {<<: *environment, DFS_IP: dfs3}
    ports: ["127.0.0.1:8335:8333"]
    volumes: ["data3:/data"]

volumes:
  data1:
  data2:
  data3:
