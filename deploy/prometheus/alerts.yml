# Alert rules for Jocko. docs/reference/runbook.md describes the cause and the fix for each.
# Severity "page" needs immediate attention; "ticket" can wait for working hours.
# runbook_url is relative to the source tree: prefix it with the URL at which you host the docs.
groups:
  - name: jocko
    rules:
      - alert: JockoDown
        # In a job that also scrapes other programs, a broker is a target that has had Jocko's metrics.
        expr: up{job="jocko"} == 0 or (up == 0 and on (job, instance) last_over_time(jocko_build_info[1d]))
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} is down"
          description: "Prometheus has been unable to scrape {{ $labels.instance }} for two minutes."
          runbook_url: docs/reference/runbook.md#jockodown
      - alert: JockoClusterDown
        # Service discovery may drop the targets, and with them the series that JockoDown needs.
        expr: >-
          (group by (job, namespace) (last_over_time(jocko_build_info[1d])) unless on (job, namespace) jocko_build_info)
          or on () absent(jocko_build_info)
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "No broker is up {{ with $labels.job }}in {{ . }} {{ $labels.namespace }}{{ end }}"
          description: "Prometheus has had no metrics from any broker for two minutes, so no other alert can fire."
          runbook_url: docs/reference/runbook.md#jockoclusterdown
      - alert: JockoNotReady
        expr: jocko_ready == 0
        for: 10m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} is not ready"
          description: "The readiness check of {{ $labels.instance }} has failed for ten minutes. /readyz returns the reason."
          runbook_url: docs/reference/runbook.md#jockonotready
      - alert: JockoRestarts
        expr: changes(process_start_time_seconds[30m]) > 2 and on (job, instance) last_over_time(jocko_build_info[30m])
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} is restarting repeatedly"
          description: "{{ $labels.instance }} restarted {{ $value }} times in the last 30 minutes."
          runbook_url: docs/reference/runbook.md#jockorestarts
      - alert: JockoPartitionsOffline
        expr: max by (job) (jocko_health_partitions{condition="offline"}) > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} partitions are offline"
          description: "{{ $value }} partitions in {{ $labels.job }} serve neither reads nor writes. jocko cluster health names the cause."
          runbook_url: docs/reference/runbook.md#jockopartitionsoffline
      - alert: JockoPartitionsFailing
        expr: max by (job, condition) (jocko_health_partitions{condition=~"unreadable|unwritable"}) > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} partitions are {{ $labels.condition }}"
          description: "{{ $value }} partitions in {{ $labels.job }} have a leader, but fail clients. jocko cluster health names the cause."
          runbook_url: docs/reference/runbook.md#jockopartitionsfailing
      - alert: JockoHealthUnknown
        expr: min by (job) (jocko_health_status{status="unknown"}) > 0
        for: 15m
        labels: {severity: page}
        annotations:
          summary: "The health of {{ $labels.job }} is unknown"
          description: "No broker can examine the whole cluster, so other alerts may be missing."
          runbook_url: docs/reference/runbook.md#jockohealthunknown
      - alert: JockoUnhealthy
        expr: max by (job, kind) (jocko_health_faults{kind!~"records-lost|backup-failing|tier-upload-failing|tier-unreadable|login-failing|access-denied"}) > 0
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.job }} has had a fault of kind {{ $labels.kind }} for an hour"
          description: "jocko cluster health lists the {{ $value }} faults, and jocko doctor their fixes."
          runbook_url: docs/reference/runbook.md#jockounhealthy
      - alert: JockoLogDirOffline
        expr: jocko_log_dir_offline > 0
        labels: {severity: page}
        annotations:
          summary: "Log directory {{ $labels.dir }} on {{ $labels.instance }} is offline"
          description: "Log directory {{ $labels.dir }} on {{ $labels.instance }} was taken offline after an I/O error."
          runbook_url: docs/reference/runbook.md#jockologdiroffline
      - alert: JockoLogDirStalled
        expr: max_over_time(jocko_log_dir_stalled[5m]) > 0
        labels: {severity: page}
        annotations:
          summary: "Log directory {{ $labels.dir }} on {{ $labels.instance }} has stalled"
          description: "I/O in {{ $labels.dir }} stopped completing. Its replicas give up leadership and leave the ISR until it resumes."
          runbook_url: docs/reference/runbook.md#jockologdirstalled
      - alert: JockoDiskFull
        expr: jocko_log_dir_full > 0
        labels: {severity: page}
        annotations:
          summary: "Log directory {{ $labels.dir }} on {{ $labels.instance }} is full"
          description: "Produce requests for partitions in {{ $labels.dir }} are rejected until space is freed."
          runbook_url: docs/reference/runbook.md#jockodiskfull
      - alert: JockoDiskOverCeiling
        expr: jocko_log_dir_over_ceiling_bytes > 0
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "Log directory {{ $labels.dir }} on {{ $labels.instance }} is above its usage ceiling"
          description: "Early deletion cannot free the space. Producers will be throttled, then rejected."
          runbook_url: docs/reference/runbook.md#jockodiskoverceiling
      - alert: JockoEarlyDeletion
        expr: increase(jocko_retention_early_bytes_total{reason="pressure"}[1h]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "Disk pressure on {{ $labels.instance }} caused early deletion of records"
          description: "Topics retain less than their configured retention. jocko explain disk lists them."
          runbook_url: docs/reference/runbook.md#jockoearlydeletion
      - alert: JockoReplicasPaused
        expr: jocko_replicas_paused > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} replicas do not fit on {{ $labels.instance }}"
          description: "They stay out of the ISR, because copying them would shorten retention."
          runbook_url: docs/reference/runbook.md#jockoreplicaspaused
      # Tiered topics fill about three quarters of a disk, and then evict.
      - alert: JockoDiskFillsSoon
        expr: >-
          predict_linear(jocko_log_dir_free_bytes[3h], 12 * 3600) < 0
          and jocko_log_dir_free_bytes / jocko_log_dir_total_bytes < 0.4
          unless (jocko_log_dir_free_bytes / jocko_log_dir_total_bytes > 0.2 and ignoring (dir) jocko_tier_bytes > 0)
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "Log directory {{ $labels.dir }} on {{ $labels.instance }} will be full within 12 hours"
          description: "At the growth rate of the last three hours, the file system of {{ $labels.dir }} will be full within 12 hours."
          runbook_url: docs/reference/runbook.md#jockodiskfillssoon
      - alert: JockoDiskHangs
        expr: jocko_metrics_stale_sources > 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "A disk on {{ $labels.instance }} is unresponsive"
          description: "Some metrics of {{ $labels.instance }} are stale because disk I/O is blocked."
          runbook_url: docs/reference/runbook.md#jockodiskhangs
      - alert: JockoNoController
        expr: sum by (job) (jocko_controller_active) != 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} active controllers in {{ $labels.job }}"
          description: "A cluster needs exactly one active controller. Without one, leaders cannot be elected and topics and configs cannot be changed."
          runbook_url: docs/reference/runbook.md#jockonocontroller
      - alert: JockoMetadataStuck
        expr: jocko_metadata_committed_index - jocko_metadata_applied_index > 100
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} is not applying the metadata log"
          description: "{{ $labels.instance }} has not applied {{ $value }} committed metadata log entries."
          runbook_url: docs/reference/runbook.md#jockometadatastuck
      - alert: JockoUnderMinISR
        expr: max by (job) (jocko_health_partitions{condition="under_min_isr"}) > 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} partitions are under min ISR and reject acks=all writes"
          description: "{{ $labels.job }} has {{ $value }} partitions with fewer in-sync replicas than min.insync.replicas."
          runbook_url: docs/reference/runbook.md#jockounderminisr
      - alert: JockoUnderReplicated
        expr: max by (job) (jocko_health_partitions{condition="under_replicated"}) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} partitions are under-replicated"
          description: "{{ $labels.job }} has {{ $value }} partitions with at least one replica that is out of sync or unusable."
          runbook_url: docs/reference/runbook.md#jockounderreplicated
      - alert: JockoConsumerLagGrows
        expr: >-
          deriv(jocko_group_lag_records[30m]) > 0
          and min_over_time(jocko_group_lag_records[30m]) > 1000
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "Lag of group {{ $labels.group }} on {{ $labels.topic }} is growing"
          description: "The lag of group {{ $labels.group }} on topic {{ $labels.topic }} is growing by {{ $value | humanize }} records per second."
          runbook_url: docs/reference/runbook.md#jockoconsumerlaggrows
      - alert: JockoConsumerFallsBehind
        expr: >-
          jocko_group_lag_seconds > 900
          and deriv(jocko_group_lag_seconds[15m]) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "Group {{ $labels.group }} is falling behind on {{ $labels.topic }}"
          description: "The oldest record of topic {{ $labels.topic }} that group {{ $labels.group }} has not read is {{ $value | humanizeDuration }} old."
          runbook_url: docs/reference/runbook.md#jockoconsumerfallsbehind
      - alert: JockoConsumerLagUnknown
        expr: >-
          sum by (job) (jocko_group_lag_unknown_partitions{unit="records"}) > 0
          or max by (job) (jocko_group_lag_unknown_coordinator_partitions) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "Consumer lag is incomplete"
          description: "{{ $labels.job }} cannot measure the lag of some groups, so the other lag alerts may not fire."
          runbook_url: docs/reference/runbook.md#jockoconsumerlagunknown
      - alert: JockoCompactionStuck
        expr: >-
          jocko_cleaner_uncleanable_partitions > 0
          or (time() - jocko_cleaner_last_scan_timestamp_seconds > 6 * 3600
          and jocko_cleaner_last_scan_timestamp_seconds > 0)
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "Log compaction on {{ $labels.instance }} is stuck"
          description: "{{ $labels.instance }} has uncleanable partitions, or its log cleaner has not run for six hours. This may affect __consumer_offsets."
          runbook_url: docs/reference/runbook.md#jockocompactionstuck
      - alert: JockoProduceSlow
        expr: >-
          histogram_quantile(0.99, sum by (job, instance, le)
          (rate(jocko_request_duration_seconds_bucket{api="Produce"}[5m]))) > 0.5
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "Produce latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          description: "The 99th percentile of Produce latency has been above 500 ms for ten minutes."
          runbook_url: docs/reference/runbook.md#jockoproduceslow
      - alert: JockoRequestMemoryFull
        expr: jocko_request_memory_waiting_connections > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Request memory on {{ $labels.instance }} is exhausted"
          description: "{{ $value }} connections are blocked because in-flight requests have reached request.memory.max.bytes."
          runbook_url: docs/reference/runbook.md#jockorequestmemoryfull
      - alert: JockoTransactionHangs
        expr: jocko_transactions_oldest_seconds > 3600
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "A transaction has been open for {{ $value | humanizeDuration }}"
          description: "It holds back the last stable offset, which blocks read_committed consumers."
          runbook_url: docs/reference/runbook.md#jockotransactionhangs
      - alert: JockoLogCorruption
        expr: increase(jocko_log_corrupt_reads_total[1h]) > 0 or increase(jocko_log_scrub_corruptions_total[1h]) > 0 or jocko_log_corrupt_recoveries_total > 0
        labels: {severity: ticket}
        annotations:
          summary: "Log corruption on {{ $labels.instance }}"
          description: "Record batches on a disk of {{ $labels.instance }} failed checksum validation."
          runbook_url: docs/reference/runbook.md#jockologcorruption
      - alert: JockoUncleanElection
        # The second term covers an election between a restart and the first scrape.
        expr: >-
          increase(jocko_unclean_leader_elections_total[1h]) > 0
          or (jocko_unclean_leader_elections_total > 0 and on (job, instance) time() - process_start_time_seconds < 3600)
        labels: {severity: page}
        annotations:
          summary: "Unclean leader election by {{ $labels.instance }}"
          description: "Acknowledged records may be lost. The log of {{ $labels.instance }} lists the partitions."
          runbook_url: docs/reference/runbook.md#jockouncleanelection
      - alert: JockoAllReplicasCrashed
        expr: >-
          increase(jocko_crash_leader_elections_total[1h]) > 0
          or (jocko_crash_leader_elections_total > 0 and on (job, instance) time() - process_start_time_seconds < 3600)
        labels: {severity: ticket}
        annotations:
          summary: "All in-sync replicas of some partitions have crashed"
          description: "The longest logs were elected. Nothing is lost if only the processes died; after a power failure, the last records may be."
          runbook_url: docs/reference/runbook.md#jockoallreplicascrashed
      - alert: JockoRecordsLost
        expr: max by (job) (jocko_health_faults{kind="records-lost"}) > 0
        labels: {severity: ticket}
        annotations:
          summary: "Old records in {{ $labels.job }} are lost"
          description: "Their segment files were deleted on all replicas. jocko cluster health lists the offsets."
          runbook_url: docs/reference/runbook.md#jockorecordslost
      - alert: JockoClientLockedOut
        expr: max by (job, kind) (jocko_health_faults{kind=~"login-failing|access-denied"}) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "A client of {{ $labels.job }} is locked out ({{ $labels.kind }})"
          description: "An application keeps failing to log in, or keeps being denied. jocko doctor names its user, its address and the reason."
          runbook_url: docs/reference/runbook.md#jockoclientlockedout
      - alert: JockoQuarantinedLogs
        expr: jocko_log_dir_quarantined_bytes > 0
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "Quarantined logs use {{ $value | humanize1024 }}B on {{ $labels.instance }}"
          description: "Retention does not delete the -stray directories in {{ $labels.dir }}."
          runbook_url: docs/reference/runbook.md#jockoquarantinedlogs
      - alert: JockoBackupFailing
        expr: max by (job) (jocko_backup_failing) > 0
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "The backup of {{ $labels.job }} is outdated or has stopped"
          description: "A restore would lack recent records. jocko backup status shows the cause."
          runbook_url: docs/reference/runbook.md#jockobackupfailing
      - alert: JockoTieredStorageFailing
        expr: max by (job, operation) (jocko_tier_failing) > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "Tiered storage of {{ $labels.job }} fails to {{ $labels.operation }} records"
          description: "Without uploads the disks fill up, and without reads the consumers of old records wait. jocko doctor shows the cause."
          runbook_url: docs/reference/runbook.md#jockotieredstoragefailing
      - alert: JockoCertificateExpiresSoon
        expr: jocko_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: {severity: ticket}
        annotations:
          summary: "The {{ $labels.store }} of listener {{ $labels.listener }} on {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: "New connections fail once the certificate has expired."
          runbook_url: docs/reference/runbook.md#jockocertificateexpiressoon
      - alert: JockoCertificateReloadFailing
        expr: jocko_tls_reload_failing > 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "Listener {{ $labels.listener }} on {{ $labels.instance }} cannot load its TLS files"
          description: "It still uses the previous certificates, but the broker would fail to restart."
          runbook_url: docs/reference/runbook.md#jockocertificatereloadfailing
      - alert: JockoPanics
        expr: increase(jocko_handler_panics_total[1h]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "A request handler on {{ $labels.instance }} panicked"
          description: "The broker closed the connection and logged the stack trace. This is a bug in Jocko; please report it."
          runbook_url: docs/reference/runbook.md#jockopanics
