# What is worth waking somebody up for, to begin with. The thresholds are
# guesses that fit no deployment in particular: look at your own figures first.
groups:
  - name: roundtable
    rules:
      - alert: RoundtableNodeDown
        expr: up{job="roundtable"} == 0
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} in {{ $labels.region }} does not answer"
      - alert: RoundtableNodeNotReady
        expr: roundtable_node_ready == 0
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} in {{ $labels.region }} cannot be counted on; roundtable status says why"
      - alert: RoundtableServerErrors
        expr: >-
          sum by (region) (rate(roundtable_requests_total{status=~"5.."}[5m]))
          / sum by (region) (rate(roundtable_requests_total[5m])) > 0.01
        for: 5m
        annotations:
          summary: "more than 1 % of the requests in {{ $labels.region }} fail"
      - alert: RoundtableRegionUnreachable
        expr: max by (region, remote_region) (roundtable_replication_link_up) == 0
        for: 1m
        annotations:
          summary: "no node of {{ $labels.region }} has a link to {{ $labels.remote_region }}: both go on, apart"
      - alert: RoundtableReplicationLag
        expr: max by (region, remote_region) (roundtable_replication_lag_seconds) > 60
        for: 5m
        annotations:
          summary: "{{ $labels.remote_region }} lacks changes of {{ $labels.region }} that are {{ $value | humanizeDuration }} old"
      - alert: RoundtableItemsGivenBack
        expr: sum by (region, remote_region, table) (increase(roundtable_replication_repairs_total[1h])) > 0
        annotations:
          summary: "{{ $labels.region }} had lost items of {{ $labels.table }}, and has them again from {{ $labels.remote_region }}: look at its disks"
      - alert: RoundtablePartitionsWithoutLeader
        expr: max by (region) (roundtable_partitions_leaderless) > 0
        for: 1m
        annotations:
          summary: "{{ $value }} partitions in {{ $labels.region }} take no writes: fewer than two of their three peers run, or cannot reach each other"
      - alert: RoundtablePartitionsShortOfPeers
        expr: sum by (region) (roundtable_partitions_short) > 0
        for: 15m
        annotations:
          summary: "{{ $value }} partitions in {{ $labels.region }} would not survive the loss of another node"
      - alert: RoundtableStrongTableMisplaced
        expr: max by (region) (roundtable_partitions_misplaced) > 0
        annotations:
          summary: "{{ $value }} partitions of strong tables would not survive the loss of a region; they are repaired once all three regions are up and upgraded"
      - alert: RoundtableDiskNearlyFull
        expr: roundtable_disk_free_bytes / roundtable_disk_size_bytes < 0.15
        for: 5m
        annotations:
          summary: "the disk of {{ $labels.instance }} in {{ $labels.region }} has {{ $value | humanizePercentage }} left: nothing that grows is taken when the disks of two nodes are full"
      - alert: RoundtableClockWrong
        expr: abs(roundtable_clock_ahead_seconds) > 0.25
        for: 5m
        annotations:
          summary: "the clock of {{ $labels.instance }} in {{ $labels.region }} is off by {{ $value | humanizeDuration }}: look at its NTP"
      - alert: RoundtableStreamReaderBehind
        expr: >-
          sum by (region, table) (increase(roundtable_stream_reader_behind_seconds_count[10m]))
          - sum by (region, table) (increase(roundtable_stream_reader_behind_seconds_bucket{le="43200"}[10m])) > 0
        annotations:
          summary: "a reader of the stream of {{ $labels.table }} in {{ $labels.region }} is more than 12 hours behind: records are gone after 24"
      - alert: RoundtableCertificateExpires
        expr: roundtable_certificate_expires_seconds - time() < 14 * 86400
        annotations:
          summary: "the certificate of {{ $labels.instance }} in {{ $labels.region }} expires in {{ $value | humanizeDuration }}"
      - alert: RoundtableMetricsIncomplete
        expr: increase(promhttp_metric_handler_errors_total{job="roundtable"}[10m]) > 0
        annotations:
          summary: "{{ $labels.instance }} leaves series out of /metrics; its log says which"
      - alert: RoundtableFileDescriptors
        expr: process_open_fds{job="roundtable"} / process_max_fds{job="roundtable"} > 0.8
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} will run out of file descriptors"
      - alert: RoundtableAuditLost
        expr: increase(roundtable_audit_lost_total[10m]) > 0
        annotations:
          summary: "{{ $labels.instance }} in {{ $labels.region }} cannot write its audit log"
