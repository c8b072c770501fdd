# The alerts that select problems.
rule_files: [../../../deploy/prometheus/alerts.yaml]
evaluation_interval: 1m
tests:
  - name: each alert has the labels of its problem
    interval: 1m
    input_series:
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="node_not_ready"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="region_unreachable",remote_region="x"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="claimant_refused",remote_region="x"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="replication_lag",remote_region="x"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="replica_stale",remote_region="x",table="x"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="conflict_records_dropped",table="x"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="no_leader"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="under_replicated",cluster_name="x"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="misplaced",cluster_name="x"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="single_point_of_failure",cluster_name="x",kind="x"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="redundancy_unknown",cluster_name="x"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="strong_table_misplaced"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="disk_filling"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="disk_slow"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="data_damaged"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="repair_blocked"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="integrity_check_overdue",check="x"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="clock_wrong"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="region_clocks_disagree"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="ttl_suspended"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="future_versions"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="certificate_warning",kind="expiring"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="certificate_invalid",kind="x"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="object_store_failing"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="pitr_behind",table="x"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="backup_unusable"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="backup_missed"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="resource_backup_failing"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="backup_maintenance_failing"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="job_retrying",kind="x"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="destination_behind",kind="integration",integration="x"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="destination_behind",kind="trigger",table="x",mapping="x"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="trigger_near_limit",table="x",mapping="x"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="destination_behind",kind="kinesis"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="node_overloaded",resource="x"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="partition_limit"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="vector_index_stale",table="x",index="x"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="vector_index_undercached",table="x",index="x"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="metric_history_behind"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="partition_oversized"}', values: 1x3}
      - {series: 'roundtable_problems{region="eu",instance="a",rack="1",code="split_stuck"}', values: 1x3}
    promql_expr_test:
      - expr: sum without (alertstate) (count_over_time(ALERTS[10m]))
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="RoundtableNodeNotReady",severity="warning",region="eu",instance="a",rack="1"}', value: 4}
          - {labels: '{alertname="RoundtableRegionUnreachable",severity="critical",region="eu",remote_region="x"}', value: 4}
          - {labels: '{alertname="RoundtableClaimantRefused",severity="warning",region="eu",remote_region="x"}', value: 4}
          - {labels: '{alertname="RoundtableReplicationLag",severity="warning",region="eu",remote_region="x"}', value: 4}
          - {labels: '{alertname="RoundtableReplicaStale",severity="warning",region="eu",remote_region="x",table="x"}', value: 4}
          - {labels: '{alertname="RoundtableConflictRecordsDropped",severity="warning",region="eu",table="x"}', value: 4}
          - {labels: '{alertname="RoundtablePartitionsWithoutLeader",severity="critical",region="eu"}', value: 4}
          - {labels: '{alertname="RoundtablePartitionsShortOfPeers",severity="warning",region="eu"}', value: 4}
          - {labels: '{alertname="RoundtablePartitionsUnderReplicated",severity="warning",region="eu",cluster_name="x"}', value: 4}
          - {labels: '{alertname="RoundtablePartitionsMisplaced",severity="warning",region="eu",cluster_name="x"}', value: 4}
          - {labels: '{alertname="RoundtableSinglePointOfFailure",severity="critical",region="eu",cluster_name="x",kind="x"}', value: 4}
          - {labels: '{alertname="RoundtableRedundancyUnknown",severity="warning",region="eu",cluster_name="x"}', value: 4}
          - {labels: '{alertname="RoundtableStrongTableMisplaced",severity="warning",region="eu"}', value: 4}
          - {labels: '{alertname="RoundtableDiskNearlyFull",severity="critical",region="eu",instance="a",rack="1"}', value: 4}
          - {labels: '{alertname="RoundtableDiskSlow",severity="warning",region="eu",instance="a",rack="1"}', value: 4}
          - {labels: '{alertname="RoundtableDataDamaged",severity="warning",region="eu",instance="a",rack="1"}', value: 4}
          - {labels: '{alertname="RoundtableRepairBlocked",severity="critical",region="eu",instance="a"}', value: 4}
          - {labels: '{alertname="RoundtableIntegrityCheckOverdue",severity="warning",region="eu",instance="a",rack="1",check="x"}', value: 4}
          - {labels: '{alertname="RoundtableClockWrong",severity="warning",region="eu",instance="a",rack="1"}', value: 4}
          - {labels: '{alertname="RoundtableRegionClocksDisagree",severity="warning",region="eu"}', value: 4}
          - {labels: '{alertname="RoundtableTTLSuspended",severity="warning",region="eu"}', value: 4}
          - {labels: '{alertname="RoundtableFutureVersions",severity="critical",region="eu"}', value: 4}
          - {labels: '{alertname="RoundtableCertificateExpires",severity="warning",region="eu",instance="a",rack="1"}', value: 4}
          - {labels: '{alertname="RoundtableCertificateProblem",severity="warning",region="eu",instance="a",rack="1",kind="x"}', value: 4}
          - {labels: '{alertname="RoundtableObjectStoreFailing",severity="warning",region="eu",instance="a",rack="1"}', value: 4}
          - {labels: '{alertname="RoundtablePITRBehind",severity="critical",region="eu",table="x"}', value: 4}
          - {labels: '{alertname="RoundtableArchiveDamaged",severity="critical",region="eu"}', value: 4}
          - {labels: '{alertname="RoundtableBackupMissed",severity="warning",region="eu"}', value: 4}
          - {labels: '{alertname="RoundtableResourceBackupFailing",severity="warning",region="eu"}', value: 4}
          - {labels: '{alertname="RoundtableArchiveMaintenanceFailing",severity="warning",region="eu"}', value: 4}
          - {labels: '{alertname="RoundtableJobStuck",severity="warning",region="eu",kind="x"}', value: 4}
          - {labels: '{alertname="RoundtableIntegrationBehind",severity="warning",region="eu",integration="x"}', value: 4}
          - {labels: '{alertname="RoundtableTriggerBehind",severity="warning",region="eu",table="x",mapping="x"}', value: 4}
          - {labels: '{alertname="RoundtableTriggerNearLimit",severity="warning",region="eu",table="x",mapping="x"}', value: 4}
          - {labels: '{alertname="RoundtableKinesisBehind",severity="warning",region="eu"}', value: 4}
          - {labels: '{alertname="RoundtableOverloaded",severity="warning",region="eu",instance="a",rack="1",resource="x"}', value: 4}
          - {labels: '{alertname="RoundtablePartitionLimit",severity="warning",region="eu"}', value: 4}
          - {labels: '{alertname="RoundtableVectorIndexStale",severity="warning",region="eu",table="x",index="x"}', value: 4}
          - {labels: '{alertname="RoundtableVectorIndexUndercached",severity="warning",region="eu",table="x",index="x"}', value: 4}
          - {labels: '{alertname="RoundtableMetricHistoryBehind",severity="warning",region="eu",instance="a",rack="1"}', value: 4}
          - {labels: '{alertname="RoundtablePartitionOversized",severity="warning",region="eu"}', value: 4}
          - {labels: '{alertname="RoundtableSplitStuck",severity="warning",region="eu"}', value: 4}
  - name: the list decides where there is one; us has no catalog leader
    interval: 1m
    input_series:
      - {series: 'roundtable_problems{region="eu",instance="a",code="disk_slow"}', values: 0x20}
      - {series: 'roundtable_problems{region="eu",instance="a",code="region_unreachable"}', values: 0x20}
      - {series: 'roundtable_problems{region="eu",instance="a",code="link_down"}', values: 0x20}
      - {series: 'roundtable_problems{region="eu",instance="a",code="hot_key",table="t"}', values: 1x20}
      - {series: 'roundtable_problems{region="eu",instance="a",code="table_diverged",table="t"}', values: 1x20}
      - {series: 'roundtable_problems{region="us",instance="b",code="no_leader",severity="critical"}', values: 1x20}
      - {series: 'roundtable_disk_slow{region="eu",instance="a"}', values: 1x20}
      - {series: 'roundtable_replication_link_up{region="eu",instance="a",remote_region="ap"}', values: 0x20}
      - {series: 'roundtable_replication_link_up{region="us",instance="b",remote_region="ap"}', values: 0x20}
    promql_expr_test:
      - expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="RoundtableProblem",region="eu",code="table_diverged",table="t"}', value: 1}
          - {labels: '{alertname="RoundtablePartitionsWithoutLeader",region="us"}', value: 1}
          - {labels: '{alertname="RoundtableRegionUnreachable",region="us",remote_region="ap"}', value: 1}
