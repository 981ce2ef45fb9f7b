# Alert rules for Prometheus: name this file under rule_files, and scrape /metrics of every master and volume server in a job
# called dfs.  When an alert fires, `dfs status` says what happened and what to do.  On Kubernetes, all clusters share that job,
# and the labels namespace and service tell them apart.
groups:
  - name: dfs
    rules:
      - alert: DfsUnreadable
        expr: max by (job, namespace, service) (dfs_cluster_health) > 1
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "Some files cannot be read."}
      - alert: DfsNoLeader
        expr: max by (job, namespace, service) (dfs_master_has_leader) < 1
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "The masters have no leader, so no file ids are assigned, and all gateways stop."}
      - alert: DfsNoWrites
        expr: max by (job, namespace, service) (dfs_cluster_findings{kind="no_writes"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "New blobs are rejected."}
      - alert: DfsUnreachable
        expr: max by (job, namespace, service) (dfs_cluster_findings{kind="unreachable"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "A volume server is unreachable from the leader or from a peer: writes may fail."}
      - alert: DfsDiskFull
        expr: dfs_volume_findings{kind="disk_full"} > 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "A disk of {{ $labels.instance }} is full."}
      - alert: DfsFolderGone
        expr: dfs_volume_findings{kind="folder_gone"} > 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "A data directory of {{ $labels.instance }} is missing."}
      - alert: DfsDiskFailed
        expr: dfs_volume_disk_health > 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "The disk of {{ $labels.name }} on {{ $labels.instance }} hangs or returns errors."}
      - alert: DfsVirtualDiskWaiting
        expr: max by (job, namespace, service) (dfs_cluster_vdisks_waiting) > 0
        for: 30s
        labels: {severity: critical}
        annotations: {summary: "The requests of {{ $value }} virtual disks are stalled."}
      - alert: DfsVirtualDisksNeedRebuild
        expr: max by (job, namespace, service) (dfs_cluster_findings{kind="vdisk_rebuild"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "No virtual disk, bucket or file system is served until `dfs journal rebuild` has run."}
      - alert: DfsVirtualDiskLeaseEnded
        expr: max by (job, namespace, service) (dfs_cluster_vdisks{state="lease_ended"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "The gateway of a virtual disk has stopped, or cannot reach the masters."}
      - alert: DfsS3PartitionWaiting
        expr: max by (job, namespace, service) (dfs_cluster_s3_partitions_waiting) > 0
        for: 30s
        labels: {severity: critical}
        annotations: {summary: "The requests of {{ $value }} S3 partitions are stalled."}
      - alert: DfsS3PartitionUnheld
        expr: max by (job, namespace, service) (dfs_cluster_s3_partitions{state="unheld"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "No gateway holds {{ $value }} S3 partitions, so their buckets are not served."}
      - alert: DfsS3SweepOverdue
        expr: max by (job, namespace, service) (dfs_cluster_s3_sweeps_overdue) > 0
        for: 1h
        labels: {severity: warning}
        annotations: {summary: "The sweep of the trash is behind in {{ $value }} S3 partitions."}
      - alert: DfsS3QuotaFull
        # The masters only count them.  They have a name if the gateways are scraped too.
        expr: >
          max by (job, namespace, service, tenant) (dfs_tenant_size_bytes{tenant=~"bucket:.*"} / dfs_tenant_quota_bytes) >= 0.95
          or on (job, namespace, service) max by (job, namespace, service) (dfs_cluster_s3_buckets_full) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ if $labels.tenant }}{{ $labels.tenant }} has used {{ $value | humanizePercentage }} of its quota.
            {{- else }}{{ $value }} buckets have used nearly all of their quota.{{ end }}
      - alert: DfsS3EventsLate
        expr: >
          max by (job, namespace, service) (dfs_cluster_s3_events_lag_seconds) > 300
          or max by (job, namespace, service) (dfs_cluster_s3_events_rejected) > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "A webhook does not accept the events of a bucket."}
      - alert: DfsS3EventsLost
        expr: max by (job, namespace, service) (delta(dfs_cluster_s3_events_lost[15m])) > 0
        labels: {severity: warning}
        annotations: {summary: "Events of a bucket were lost in the last 15 minutes."}
      - alert: DfsFileSystemWaiting
        expr: max by (job, namespace, service) (dfs_cluster_fs_partitions_waiting) > 0
        for: 30s
        labels: {severity: critical}
        annotations: {summary: "The calls of {{ $value }} file systems are stalled."}
      - alert: DfsFileSystemUnheld
        expr: max by (job, namespace, service) (dfs_cluster_fs_partitions{state="unheld"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "No gateway holds {{ $value }} partitions of file systems, so their mounts wait."}
      - alert: DfsFileSystemSweepOverdue
        expr: max by (job, namespace, service) (dfs_cluster_fs_sweeps_overdue) > 0
        for: 1h
        labels: {severity: warning}
        annotations: {summary: "The sweep of the trash is behind in {{ $value }} file systems."}
      - alert: DfsFileSystemQuotaFull
        expr: >
          max by (job, namespace, service, tenant) (dfs_tenant_size_bytes{tenant=~"(fs|subvolume):.*"} / dfs_tenant_quota_bytes) >= 0.95
          or max by (job, namespace, service, tenant) (dfs_tenant_files / dfs_tenant_quota_files) >= 0.95
          or on (job, namespace, service) max by (job, namespace, service) (dfs_cluster_file_systems_full) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ if $labels.tenant }}{{ $labels.tenant }} has used {{ $value | humanizePercentage }} of a quota.
            {{- else }}{{ $value }} file systems have used nearly all of a quota.{{ end }}
      - alert: DfsNotScraped
        expr: up{job="dfs"} < 1
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} does not respond to Prometheus."}
      - alert: DfsNoTargets
        # With service discovery, a pod without an address is no target, so its `up` ends and is never 0.  The second line remembers
        # each cluster for a day, and the third is for a Prometheus that knows none.
        expr: >
          (count by (job, namespace, service) (up{job="dfs"})
          or 0 * max by (job, namespace, service) (last_over_time(up{job="dfs"}[1d]))
          or 0 * absent_over_time(up{job="dfs"}[1d])) < 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: >-
            Prometheus finds no node of {{ if $labels.service }}{{ $labels.namespace }}/{{ $labels.service }}{{ else }}dfs{{ end }}.
      - alert: DfsServerDown
        expr: max by (job, namespace, service) (dfs_cluster_findings{kind="server_down"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations: {summary: "A volume server is down."}
      - alert: DfsMasterDown
        expr: max by (job, namespace, service) (dfs_cluster_findings{kind="masters"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "A master is down or degraded."}
      - alert: DfsTooFewCopies
        expr: max by (job, namespace, service) (dfs_cluster_files{copies="too_few"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "{{ $value }} blobs are under-replicated."}
      - alert: DfsMissingShards
        expr: max by (job, namespace, service) (dfs_cluster_findings{kind="few_shards"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "Erasure-coded volumes have missing shards."}
      - alert: DfsDegradedWrites
        expr: max by (job, namespace, service) (dfs_cluster_findings{kind="degraded"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "Volumes are degraded but writable: new blobs get fewer replicas than their replication asks for."}
      - alert: DfsBrokenVolumes
        expr: dfs_volume_unreadable_volumes > 0
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} cannot read {{ $value }} of its volumes."}
      - alert: DfsCorruptRecords
        expr: dfs_volume_scrub_corrupt > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} has corrupt records that it could not repair."}
      - alert: DfsReadOnly
        expr: dfs_volume_findings{kind="read_only"} > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "Volumes of {{ $labels.instance }} accept no writes, although nobody marked them read-only."}
      - alert: DfsSlowFlushes
        expr: rate(SeaweedFS_volumeServer_flush_seconds_sum[5m]) / rate(SeaweedFS_volumeServer_flush_seconds_count[5m]) > 0.2
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "The mean flush latency of {{ $labels.name }} on {{ $labels.instance }} is {{ $value | humanizeDuration }}."}
      - alert: DfsSlowDisk
        expr: dfs_volume_findings{kind="slow"} > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "A disk of {{ $labels.instance }} is slow."}
      - alert: DfsSpaceRunsOut
        expr: dfs_volume_space_days_left < 14
        for: 2h
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} will be full in {{ $value | humanize }} days."}
      - alert: DfsCertificateExpires
        expr: dfs_tls_certificates_expiring > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "A certificate of {{ $labels.instance }} is near the end of its lifetime."}
      - alert: DfsMirrorLags
        expr: dfs_backup_complete_lag_seconds >= 4 * (dfs_backup_interval_seconds > 0)
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "The mirror {{ $labels.backup }} is {{ $value | humanizeDuration }} behind."}
      - alert: DfsAtRisk
        expr: max by (job, namespace, service) (dfs_cluster_health) > 0
        for: 1h
        labels: {severity: warning}
        annotations: {summary: "The cluster has been at risk for an hour."}
      - alert: DfsOldKnowledge
        expr: dfs_cluster_health_age_seconds > 120
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "The health report of {{ $labels.instance }} is out of date."}
