# One node with file systems, disks, and S3 at http://127.0.0.1:8333.  See docs/containers.md.
name: dfs
services:
  dfs:
    image: dfs:0.10.0
    pull_policy: never
    environment:
      DFS_S3: "true"
      DFS_FS: "true"
      DFS_NBD: "true"
      DFS_MASTER_VOLUMESIZELIMITMB: "1024"
    ports:
      - "127.0.0.1:8333:8333"
    volumes:
      - data:/data
    mem_limit: 1g
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    # Podman's default image format drops the health check of the Dockerfile.
    healthcheck: {test: [CMD, dfs, probe], interval: 10s, timeout: 10s, start_period: 1m}
    restart: unless-stopped
    stop_grace_period: 2m
volumes:
  data:
