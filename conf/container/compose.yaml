# One node with S3 at http://127.0.0.1:8333.  See docs/containers.md.
name: dfs
services:
  dfs:
    image: dfs:0.3.0
    pull_policy: never
    environment:
      DFS_S3: "true"
      DFS_MASTER_VOLUMESIZELIMITMB: "1024"
    ports:
      - "127.0.0.1:8333:8333"
    volumes:
      - data:/data
    mem_limit: 1g
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    restart: unless-stopped
    stop_grace_period: 2m
volumes:
  data:
