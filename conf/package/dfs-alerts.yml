# Alert rules for Prometheus: name this file under rule_files, and scrape /metrics of every master and volume server in a job
# called dfs.  When one fires, `dfs status` says what happened and what to do.
groups:
  - name: dfs
    rules:
      - alert: DfsUnreadable
        expr: max by (job) (dfs_cluster_health) > 1
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "Some files cannot be read."}
      - alert: DfsNoLeader
        expr: max by (job) (dfs_master_has_leader) < 1
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "No master leads: no new file gets an id."}
      - alert: DfsNoWrites
        expr: max by (job) (dfs_cluster_findings{kind="no_writes"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "New files are refused."}
      - alert: DfsUnreachable
        expr: max by (job) (dfs_cluster_findings{kind="unreachable"}) > 0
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
        annotations: {summary: "A data folder of {{ $labels.instance }} is gone."}
      - alert: DfsDiskFailed
        expr: dfs_volume_disk_health > 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "The disk of {{ $labels.name }} on {{ $labels.instance }} hangs or returns errors."}
      - alert: DfsNotScraped
        expr: up{job="dfs"} < 1
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} does not answer Prometheus."}
      - alert: DfsServerDown
        expr: max by (job) (dfs_cluster_findings{kind="server_down"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations: {summary: "A volume server is down."}
      - alert: DfsMasterDown
        expr: max by (job) (dfs_cluster_findings{kind="masters"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "A master is down or in trouble."}
      - alert: DfsTooFewCopies
        expr: max by (job) (dfs_cluster_files{copies="too_few"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "{{ $value }} files have too few copies."}
      - alert: DfsBrokenVolumes
        expr: dfs_volume_unreadable_volumes > 0
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} cannot read {{ $value }} of its volumes."}
      - alert: DfsCorruptRecords
        expr: dfs_volume_scrub_corrupt > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} has corrupt records that it could not replace."}
      - alert: DfsReadOnly
        expr: dfs_volume_findings{kind="read_only"} > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "Volumes of {{ $labels.instance }} take no writes, and nobody marked them so."}
      - alert: DfsSlowFlushes
        expr: rate(SeaweedFS_volumeServer_flush_seconds_sum[5m]) / rate(SeaweedFS_volumeServer_flush_seconds_count[5m]) > 0.2
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "A flush in {{ $labels.name }} on {{ $labels.instance }} takes {{ $value | humanizeDuration }}."}
      - alert: DfsSlowDisk
        expr: dfs_volume_findings{kind="slow"} > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "A disk of {{ $labels.instance }} is slow."}
      - alert: DfsSpaceRunsOut
        expr: dfs_volume_space_days_left < 14
        for: 2h
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} is full in {{ $value | humanize }} days."}
      - alert: DfsCertificateExpires
        expr: dfs_tls_certificates_expiring > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "A certificate of {{ $labels.instance }} is near the end of its lifetime."}
      - alert: DfsAtRisk
        expr: max by (job) (dfs_cluster_health) > 0
        for: 1h
        labels: {severity: warning}
        annotations: {summary: "Something has been wrong for an hour."}
      - alert: DfsOldKnowledge
        expr: dfs_cluster_health_age_seconds > 120
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "What {{ $labels.instance }} says of the cluster is out of date."}
