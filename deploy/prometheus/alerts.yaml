# A starting set of alerts. Adjust the durations and severities to your deployment.
#
# Most of them select codes of roundtable_problems, the list that roundtable status shows: see docs/reference/problems.md.
# The part with "unless" applies only while the catalog has no leader.
#
# critical: requests fail, or data is at risk now. warning: act within a working day.
groups:
  - name: roundtable
    rules:
      - alert: RoundtableNodeDown
        expr: up{job="roundtable"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} in {{ $labels.region }} is down or cannot be scraped"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablenodedown
      - alert: RoundtableNodeNotReady
        expr: max without (code, severity) (roundtable_problems{code=~"node_not_ready|node_not_joined"} > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} in {{ $labels.region }} is not ready: run roundtable status for the reason"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablenodenotready
      - alert: RoundtableServerErrors
        expr: >-
          sum by (region) (rate(roundtable_requests_total{status=~"5.."}[5m]))
          / sum by (region) (rate(roundtable_requests_total[5m])) > 0.01
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "more than 1% of requests in {{ $labels.region }} fail with a 5xx status"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtableservererrors
      - alert: RoundtableRegionUnreachable
        expr: max by (region, remote_region) (roundtable_problems{code="region_unreachable"} > 0
          or max by (region, remote_region) (roundtable_replication_link_up) == 0 unless on (region) roundtable_problems{code="region_unreachable"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "no node of {{ $labels.region }} can reach {{ $labels.remote_region }}: replication is stalled; check the network and the remote region"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtableregionunreachable
      - alert: RoundtableClaimantRefused
        expr: max by (region, remote_region) (roundtable_problems{code="claimant_refused"} > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.region }} refuses nodes that connect as {{ $labels.remote_region }}: run roundtable status for their addresses"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtableclaimantrefused
      - alert: RoundtableReplicationLag
        expr: max by (region, remote_region) (roundtable_problems{code="replication_lag"} > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "replication lag from {{ $labels.region }} to {{ $labels.remote_region }} is over a minute"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablereplicationlag
      # The receiving side of the lag. It fires even if the remote region is down and reports nothing.
      - alert: RoundtableReplicaStale
        expr: max by (region, remote_region, table) (roundtable_problems{code="replica_stale"} > 0
          or min by (region, remote_region, table) (roundtable_replication_staleness_seconds) > 60 unless on (region) roundtable_problems{code="replica_stale"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.table }} in {{ $labels.region }} may lack over a minute of writes from {{ $labels.remote_region }}: see roundtable status"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablereplicastale
      - alert: RoundtableItemsGivenBack
        expr: sum by (region, remote_region, table) (increase(roundtable_replication_repairs_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "anti-entropy repair restored lost items of {{ $labels.table }} in {{ $labels.region }} from {{ $labels.remote_region }}: check the disks in {{ $labels.region }}"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtableitemsgivenback
      - alert: RoundtableConflictRecordsDropped
        expr: max by (region, table) (roundtable_problems{code="conflict_records_dropped"} > 0)
        labels: {severity: warning}
        annotations:
          summary: "the conflict log of {{ $labels.table }} in {{ $labels.region }} was full and lacks some lost writes"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtableconflictrecordsdropped
      - alert: RoundtablePartitionsWithoutLeader
        expr: max by (region) (roundtable_problems{code="no_leader"} > 0)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "partitions in {{ $labels.region }} have no leader and reject writes: a majority of their peers is down or unreachable"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablepartitionswithoutleader
      - alert: RoundtablePartitionsShortOfPeers
        expr: max by (region) (roundtable_problems{code="under_replicated"} > 0
          or roundtable_partitions_short > 0 unless on (region) roundtable_problems{code="under_replicated"})
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "partitions in {{ $labels.region }} are under-replicated: another node failure may cost them their quorum"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablepartitionsshortofpeers
      - alert: RoundtablePartitionsUnderReplicated
        expr: max by (region, cluster_name) (roundtable_problems{code="under_replicated"} > 0)
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "partitions of {{ $labels.cluster_name }} have lacked an up-to-date voter for 30 minutes: run roundtable status"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablepartitionsunderreplicated
      - alert: RoundtablePartitionsMisplaced
        expr: max by (region, cluster_name) (roundtable_problems{code="misplaced"} > 0)
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "partitions of {{ $labels.cluster_name }} have been in too few zones for an hour: run roundtable status"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablepartitionsmisplaced
      - alert: RoundtableSinglePointOfFailure
        expr: max by (region, cluster_name, kind) (roundtable_problems{code="single_point_of_failure"} > 0)
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster_name }} would not survive the loss of one {{ $labels.kind }}: run roundtable status to see which, and do not stop it"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablesinglepointoffailure
      - alert: RoundtableRedundancyUnknown
        expr: max by (region, cluster_name) (roundtable_problems{code="redundancy_unknown"} > 0)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "the redundancy of some partitions of {{ $labels.cluster_name }} cannot be checked: run roundtable status for the reason"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtableredundancyunknown
      - alert: RoundtableStrongTableMisplaced
        expr: max by (region) (roundtable_problems{code="strong_table_misplaced"} > 0)
        labels: {severity: warning}
        annotations:
          summary: "partitions of strong tables would not survive the loss of a region; they are repaired once all three regions are up and upgraded"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablestrongtablemisplaced
      - alert: RoundtableDiskNearlyFull
        expr: max without (code, severity) (roundtable_problems{code=~"disk_filling|disk_low|disk_full"} > 0)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "the disk of {{ $labels.instance }} in {{ $labels.region }} is nearly full: writes that add data are rejected once two nodes are full"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtabledisknearlyfull
      - alert: RoundtableDiskSlow
        expr: max without (code, severity) (roundtable_problems{code="disk_slow"} > 0)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "the disk of {{ $labels.instance }} in {{ $labels.region }} is slow, so the node gives up its leaderships"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablediskslow
      - alert: RoundtableFsyncSlow
        expr: histogram_quantile(0.99, sum by (region, instance, le) (rate(roundtable_wal_fsync_duration_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "the 99th percentile of fsyncs on {{ $labels.instance }} in {{ $labels.region }} is {{ $value | humanizeDuration }}"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablefsyncslow
      # One failed node causes an election in every partition that it led, so this counts minutes
      # with elections. The windows overlap, and one failure shows in about two of them.
      - alert: RoundtableFrequentElections
        expr: count_over_time((sum by (region) (increase(roundtable_raft_elections_total{cause="failure"}[2m])) > 0)[30m:1m]) > 4
        labels: {severity: warning}
        annotations:
          summary: "partitions in {{ $labels.region }} have lost their leaders repeatedly in the last 30 minutes"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablefrequentelections
      - alert: RoundtableProposalsSlow
        expr: >-
          histogram_quantile(0.99, sum by (region, instance, scope, le) (rate(roundtable_raft_proposal_duration_seconds_bucket{scope="regional"}[5m]))) > 0.25
          or histogram_quantile(0.99, sum by (region, instance, scope, le) (rate(roundtable_raft_proposal_duration_seconds_bucket{scope="multi_region"}[5m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "the 99th percentile of {{ $labels.scope }} commits led by {{ $labels.instance }} in {{ $labels.region }} is {{ $value | humanizeDuration }}"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtableproposalsslow
      - alert: RoundtableCompactionBehind
        expr: roundtable_storage_compaction_debt_bytes > 4 * 2^30 or roundtable_storage_level0_fill_ratio > 0.8
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "compactions on {{ $labels.instance }} in {{ $labels.region }} do not keep up with writes"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablecompactionbehind
      - alert: RoundtableWritesStalled
        expr: rate(roundtable_storage_write_stall_seconds_total[5m]) > 0.1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "writes on {{ $labels.instance }} in {{ $labels.region }} wait for the storage engine {{ $value | humanizePercentage }} of the time"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablewritesstalled
      - alert: RoundtableDataDamaged
        expr: max without (code, severity) (roundtable_problems{code=~"data_damaged|data_repaired|repair_blocked"} > 0)
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} in {{ $labels.region }} has found a damaged file or a divergent peer: run roundtable status"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtabledatadamaged
      - alert: RoundtableRepairBlocked
        expr: max by (region, instance) (roundtable_problems{code="repair_blocked"} > 0)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} in {{ $labels.region }} cannot repair what it has found: run roundtable status against it for the remedy"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablerepairblocked
      - alert: RoundtableIntegrityCheckOverdue
        expr: max without (code, severity) (roundtable_problems{code="integrity_check_overdue"} > 0)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "the {{ $labels.check }} of {{ $labels.instance }} in {{ $labels.region }} is overdue: run roundtable status for the reason"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtableintegritycheckoverdue
      - alert: RoundtableClockWrong
        expr: max without (code, severity) (roundtable_problems{code="clock_wrong"} > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the clock of {{ $labels.instance }} in {{ $labels.region }} is off by over 250 ms: check NTP"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtableclockwrong
      - alert: RoundtableRegionClocksDisagree
        expr: max by (region) (roundtable_problems{code="region_clocks_disagree"} > 0)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the time of {{ $labels.region }} differs from another region's by over 30 seconds, which delays TTL and replication: run roundtable status, and check NTP in both"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtableregionclocksdisagree
      - alert: RoundtableTTLSuspended
        expr: max by (region) (roundtable_problems{code="ttl_suspended"} > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "TTL is suspended in {{ $labels.region }}, because its time is ahead of the other regions or none of them can be reached: run roundtable status"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablettlsuspended
      - alert: RoundtableFutureVersions
        expr: max by (region) (roundtable_problems{code="future_versions"} > 0)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "tables in {{ $labels.region }} issue versions in the future, so their writes do not replicate: run roundtable status for their names, then roundtable replication reset-versions"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablefutureversions
      - alert: RoundtableStreamReaderBehind
        expr: >-
          sum by (region, table) (increase(roundtable_stream_reader_behind_seconds_count[10m]))
          - sum by (region, table) (increase(roundtable_stream_reader_behind_seconds_bucket{le=~"43200(.0)?"}[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "a reader of the stream of {{ $labels.table }} in {{ $labels.region }} is more than 12 hours behind: records expire after 24 hours by default"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablestreamreaderbehind
      # A stream that was read during at least an hour of a day, and then not at all.
      - alert: RoundtableStreamReaderStopped
        expr: >-
          count_over_time((sum by (region, table) (increase(roundtable_stream_reader_behind_seconds_count[10m])) > 0)[24h:10m] offset 12h) >= 6
          unless sum by (region, table) (increase(roundtable_stream_reader_behind_seconds_count[12h])) > 0
          and sum by (region, table) (roundtable_stream_open_shards) > 0
          and sum by (region, table) (roundtable_stream_retained_records) > 0
        labels: {severity: warning}
        annotations:
          summary: "the stream of {{ $labels.table }} in {{ $labels.region }} had a reader, but has not been read for 12 hours: records expire after 24 hours by default"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablestreamreaderstopped
      - alert: RoundtableUpgradeNotFinalized
        expr: max by (region) (roundtable_problems{code="upgrade_not_finalized"} > 0)
        for: 7d
        labels: {severity: warning}
        annotations:
          summary: "an upgrade of {{ $labels.region }} has been held for a week, so its new features and checks are off"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtableupgradenotfinalized
      - alert: RoundtableCertificateExpires
        expr: max without (code, severity, kind) (roundtable_problems{code=~"certificate_warning|certificate_invalid",kind=~"expiring|expired"} > 0)
        labels: {severity: warning}
        annotations:
          summary: "the certificate of {{ $labels.instance }} in {{ $labels.region }} expires within 14 days, or has expired"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablecertificateexpires
      - alert: RoundtableCertificateProblem
        expr: max without (code, severity) (roundtable_problems{code=~"certificate_invalid|certificate_warning",kind!="expiring"} > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} in {{ $labels.region }} has a certificate problem ({{ $labels.kind }}): a restart may cut a node off"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablecertificateproblem
      - alert: RoundtableMetricsIncomplete
        expr: increase(promhttp_metric_handler_errors_total{job="roundtable"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} omits series from /metrics: see its log"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablemetricsincomplete
      - alert: RoundtableFileDescriptors
        expr: process_open_fds{job="roundtable"} / process_max_fds{job="roundtable"} > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses more than 80% of its file descriptor limit"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablefiledescriptors
      - alert: RoundtableAuditLost
        expr: max without (code, severity) (roundtable_problems{code="audit_failing"} > 0 or increase(roundtable_audit_lost_total[10m]) > 0)
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} in {{ $labels.region }} cannot write its audit log"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtableauditlost
      - alert: RoundtableObjectStoreFailing
        expr: max without (code, severity) (roundtable_problems{code="object_store_failing"} > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} in {{ $labels.region }} cannot use the object store, so backups, exports and imports wait: run roundtable status for the error"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtableobjectstorefailing
      - alert: RoundtableObjectStoreSlow
        expr: histogram_quantile(0.9, sum by (region, le) (rate(roundtable_object_store_duration_seconds_bucket{area="archive"}[10m]))) > 10
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "more than 10% of the backup archive's operations in {{ $labels.region }} take over 10 seconds"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtableobjectstoreslow
      - alert: RoundtablePITRBehind
        expr: max by (region, table) (roundtable_problems{code="pitr_behind"} > 0)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "recent writes to {{ $labels.table }} in {{ $labels.region }} are not archived and cannot be restored: run roundtable status for the reason"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablepitrbehind
      - alert: RoundtablePITRGap
        expr: max by (region, table) (roundtable_pitr_gaps) > min by (region, table) (min_over_time(roundtable_pitr_gaps[1h]))
        labels: {severity: warning}
        annotations:
          summary: "the recovery window of {{ $labels.table }} in {{ $labels.region }} has a new gap: run roundtable status for the period"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablepitrgap
      - alert: RoundtableArchiveDamaged
        expr: max by (region) (roundtable_problems{code="backup_unusable"} > 0)
          or sum by (region) (increase(roundtable_archive_losses_total[1h])) > 0
        labels: {severity: critical}
        annotations:
          summary: "the object store has lost or damaged backup data of {{ $labels.region }}: run roundtable status for the objects"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablearchivedamaged
      - alert: RoundtableBackupMissed
        expr: max by (region) (roundtable_problems{code="backup_missed"} > 0)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "a backup plan of {{ $labels.region }} has missed a backup: run roundtable status for the tables"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablebackupmissed
      - alert: RoundtableResourceBackupFailing
        expr: max by (region) (roundtable_problems{code="resource_backup_failing"} > 0)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "the triggers and other resources of {{ $labels.region }} are not being backed up: see the log of the catalog leader"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtableresourcebackupfailing
      - alert: RoundtableArchiveMaintenanceFailing
        expr: max by (region) (roundtable_problems{code=~"backup_maintenance_failing|move_unconfirmed"} > 0)
        for: 90m
        labels: {severity: warning}
        annotations:
          summary: "backups of {{ $labels.region }} are not being verified or deleted: run roundtable status for the reason"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablearchivemaintenancefailing
      - alert: RoundtableJobFailed
        expr: sum by (region, kind) (increase(roundtable_jobs_ended_total{state="FAILED"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "a job of kind {{ $labels.kind }} failed in {{ $labels.region }}: run roundtable jobs for the error"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablejobfailed
      - alert: RoundtableJobStuck
        expr: max by (region, kind) (roundtable_problems{code="job_retrying"} > 0)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "a job of kind {{ $labels.kind }} in {{ $labels.region }} keeps retrying: run roundtable jobs for the error"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablejobstuck
      - alert: RoundtableIntegrationBehind
        expr: max by (region, integration) (roundtable_problems{code=~"destination_behind|destination_failing",kind="integration"} > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the warehouse of integration {{ $labels.integration }} in {{ $labels.region }} is out of date: run roundtable integration describe for the reason"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtableintegrationbehind
      - alert: RoundtableTriggerBehind
        expr: max by (region, table, mapping) (roundtable_problems{code="destination_behind",kind="trigger"} > 0)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "trigger {{ $labels.mapping }} of {{ $labels.table }} in {{ $labels.region }} is over 15 minutes behind: run roundtable trigger describe for the reason"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtabletriggerbehind
      - alert: RoundtableTriggerNearLimit
        expr: max by (region, table, mapping) (roundtable_problems{code="trigger_near_limit"} > 0)
        labels: {severity: warning}
        annotations:
          summary: "a partition of {{ $labels.table }} in {{ $labels.region }} keeps over 256 MiB of expired records for trigger {{ $labels.mapping }}, and drops them at 1 GiB: fix, enable or delete the trigger"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtabletriggernearlimit
      - alert: RoundtableTriggerLostRecords
        expr: sum by (region, table, mapping) (increase(roundtable_trigger_lost_total[15m])) > 0
        labels: {severity: critical}
        annotations:
          summary: "records of {{ $labels.table }} in {{ $labels.region }} were deleted before trigger {{ $labels.mapping }} handled them"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtabletriggerlostrecords
      - alert: RoundtableKinesisBehind
        expr: max by (region) (roundtable_problems{code="destination_behind",kind="kinesis"} > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "changes in {{ $labels.region }} have waited for Kinesis for over 5 minutes: see the logs for the table and the error"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablekinesisbehind
      - alert: RoundtableKinesisGap
        expr: sum by (region) (increase(roundtable_kinesis_gaps_total[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "changes in {{ $labels.region }} were left out of a Kinesis stream: DescribeKinesisStreamingDestination names the period"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablekinesisgap
      - alert: RoundtableOverloaded
        expr: max without (code, severity) (roundtable_problems{code="node_overloaded"} > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} in {{ $labels.region }} is short of {{ $labels.resource }}, and delays or rejects requests"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtableoverloaded
      - alert: RoundtablePartitionLimit
        expr: max by (region) (roundtable_problems{code="partition_limit"} > 0)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "a node in {{ $labels.region }} has too little memory for more partitions: roundtable status says what is blocked"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablepartitionlimit
      - alert: RoundtableTableThrottled
        expr: sum by (region, table, index, kind, limit) (rate(roundtable_table_throttle_events_total{action="rejected"}[2m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.kind }}s of {{ $labels.table }} {{ $labels.index }} in {{ $labels.region }} are throttled by the {{ $labels.limit }} limit: raise the capacity, or run roundtable top for hot keys"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtabletablethrottled
      - alert: RoundtableVectorIndexStale
        expr: max by (region, table, index) (roundtable_problems{code="vector_index_stale"} > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "searches of vector index {{ $labels.index }} of {{ $labels.table }} in {{ $labels.region }} may miss recent writes"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablevectorindexstale
      - alert: RoundtableVectorIndexUndercached
        expr: max by (region, table, index) (roundtable_problems{code="vector_index_undercached"} > 0)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "vector index {{ $labels.index }} of {{ $labels.table }} in {{ $labels.region }} does not fit its cache, so searches are slow"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablevectorindexundercached
      - alert: RoundtableMetricHistoryBehind
        expr: max without (code, severity) (roundtable_problems{code="metric_history_behind"} > 0)
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} in {{ $labels.region }} cannot store its metric history, and drops it after 30 minutes: see its log"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablemetrichistorybehind
      - alert: RoundtablePartitionOversized
        expr: max by (region) (roundtable_problems{code="partition_oversized"} > 0)
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "a partition in {{ $labels.region }} has been above --partition-bytes for an hour: run roundtable status for the reason"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablepartitionoversized
      - alert: RoundtableSplitStuck
        expr: max by (region) (roundtable_problems{code="split_stuck"} > 0)
        labels: {severity: warning}
        annotations:
          summary: "a split in {{ $labels.region }} has run for 30 minutes, and the partition's peers cannot move meanwhile: run roundtable status"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtablesplitstuck
      # The problems that have no alert of their own.
      - alert: RoundtableProblem
        expr: max by (region, code, node_id, remote_node, remote_region, table) ((
          roundtable_problems{code=~"status_incomplete|node_unreachable|link_down|index_rebuilding|index_behind|replication_paused|tag_invalid"}
          or roundtable_problems{code=~"replica_backfilling|replica_disabled|table_diverged|evacuated|taken_over|table_move_stalled|object_store_missing"}
          or roundtable_problems{code=~"backups_unreported|pitr_unreported|pitr_interrupted|integration_loading|settings_differ|policy_weakened"}
          or roundtable_problems{code=~"identities_behind|identity_conflict|principal_missing|account_missing|stored_key_refused|protection_unpublished|state_unconfirmed"}
          or roundtable_problems{code=~"quota_near|quota_reached"}
          or roundtable_problems{code=~"kafka_topic_missing|kafka_login_refused|kafka_record_too_large|kafka_deletion_waiting|kafka_gap"}
          or roundtable_problems{code="destination_behind",kind="kafka"}
          or roundtable_problems{code="destination_failing",kind!="integration"}) > 0)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.region }} has the problem {{ $labels.code }}: run roundtable status for the remedy"
          runbook_url: https://github.com/roundtabledb/roundtable/blob/main/docs/troubleshooting.md#roundtableproblem
