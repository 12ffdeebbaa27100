# Alert rules for Jocko. docs/operations/runbook.md has a section for each: what it means, what to look at, what to do.
# Labels: severity "page" is for a person now, "ticket" for working hours.
# runbook_url is relative to the source tree: prefix it with the URL at which you host the docs.
groups:
  - name: jocko
    rules:
      - alert: JockoDown
        expr: up{job="jocko"} == 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} can't be scraped"
          description: "Prometheus has reached {{ $labels.instance }} for two minutes in vain."
          runbook_url: docs/operations/runbook.md#jockodown
      - alert: JockoNotReady
        expr: jocko_ready == 0
        for: 10m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} is not ready"
          description: "/readyz of {{ $labels.instance }} has said no for ten minutes, and says why."
          runbook_url: docs/operations/runbook.md#jockonotready
      - alert: JockoRestarts
        expr: changes(process_start_time_seconds{job="jocko"}[30m]) > 2
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} restarts again and again"
          description: "{{ $labels.instance }} began {{ $value }} times more in the last 30 minutes."
          runbook_url: docs/operations/runbook.md#jockorestarts
      - alert: JockoPartitionsOffline
        expr: jocko_partitions_offline > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} partitions can't be used"
          description: "{{ $labels.instance }} counts {{ $value }} partitions without a leader or with a log that is offline."
          runbook_url: docs/operations/runbook.md#jockopartitionsoffline
      - alert: JockoLogDirOffline
        expr: jocko_log_dir_offline > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.dir }} of {{ $labels.instance }} failed"
          description: "An I/O error took the log directory {{ $labels.dir }} of {{ $labels.instance }} out of use."
          runbook_url: docs/operations/runbook.md#jockologdiroffline
      - alert: JockoLogDirStalled
        expr: max_over_time(jocko_log_dir_stalled[5m]) > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.dir }} of {{ $labels.instance }} has stalled"
          description: "I/O in {{ $labels.dir }} stopped completing. Its replicas give up leadership and leave the ISR until it resumes."
          runbook_url: docs/operations/runbook.md#jockologdirstalled
      - alert: JockoDiskFull
        expr: jocko_log_dir_full > 0
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.dir }} of {{ $labels.instance }} is full"
          description: "Producers to partitions in {{ $labels.dir }} are refused until there is space."
          runbook_url: docs/operations/runbook.md#jockodiskfull
      - alert: JockoDiskOverCeiling
        expr: jocko_log_dir_over_ceiling_bytes > 0
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.dir }} of {{ $labels.instance }} is above its ceiling"
          description: "Early deletion cannot free the space. Producers will be throttled, then rejected."
          runbook_url: docs/operations/runbook.md#jockodiskoverceiling
      - alert: JockoEarlyDeletion
        expr: increase(jocko_retention_early_bytes_total{reason="pressure"}[1h]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "Records were deleted early for the disks of {{ $labels.instance }}"
          description: "Topics retain less than their configured retention. jocko explain disk lists them."
          runbook_url: docs/operations/runbook.md#jockoearlydeletion
      - alert: JockoReplicasPaused
        expr: jocko_replicas_paused > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} replicas do not fit on {{ $labels.instance }}"
          description: "They stay out of the ISR, because copying them would shorten retention."
          runbook_url: docs/operations/runbook.md#jockoreplicaspaused
      - alert: JockoDiskFillsSoon
        expr: >-
          predict_linear(jocko_log_dir_free_bytes[3h], 12 * 3600) < 0
          and jocko_log_dir_free_bytes / jocko_log_dir_total_bytes < 0.4
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.dir }} of {{ $labels.instance }} will be full within 12 hours"
          description: "At the pace of the last three hours the file system of {{ $labels.dir }} is full within 12 hours."
          runbook_url: docs/operations/runbook.md#jockodiskfillssoon
      - alert: JockoDiskHangs
        expr: jocko_metrics_stale_sources > 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "A disk of {{ $labels.instance }} hangs"
          description: "Parts of the scrapes of {{ $labels.instance }} show old values, because a disk doesn't answer."
          runbook_url: docs/operations/runbook.md#jockodiskhangs
      - alert: JockoNoController
        expr: sum by (job) (jocko_controller_active) != 1
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} active controllers in {{ $labels.job }}"
          description: "Exactly one broker leads the metadata log. Without it, topics and configs can't be changed."
          runbook_url: docs/operations/runbook.md#jockonocontroller
      - alert: JockoMetadataStuck
        expr: jocko_metadata_committed_index - jocko_metadata_applied_index > 100
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} doesn't follow the metadata log"
          description: "{{ $value }} entries are committed and not in the image of {{ $labels.instance }}."
          runbook_url: docs/operations/runbook.md#jockometadatastuck
      - alert: JockoUnderMinISR
        expr: jocko_partitions_under_min_isr > 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} partitions refuse acks=all"
          description: "{{ $labels.instance }} leads {{ $value }} partitions with fewer in-sync replicas than min.insync.replicas."
          runbook_url: docs/operations/runbook.md#jockounderminisr
      - alert: JockoUnderReplicated
        expr: jocko_partitions_under_replicated > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} partitions are under-replicated"
          description: "{{ $labels.instance }} leads {{ $value }} partitions with a replica that isn't in sync. A single broker has none."
          runbook_url: docs/operations/runbook.md#jockounderreplicated
      - alert: JockoConsumerLagGrows
        expr: >-
          deriv(jocko_group_lag_records[30m]) > 0
          and min_over_time(jocko_group_lag_records[30m]) > 1000
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.group }} falls behind in {{ $labels.topic }}"
          description: "The group {{ $labels.group }} is {{ $value | humanize }} records a second slower than the producers of {{ $labels.topic }}."
          runbook_url: docs/operations/runbook.md#jockoconsumerlaggrows
      - alert: JockoCompactionStuck
        expr: >-
          jocko_cleaner_uncleanable_partitions > 0
          or (time() - jocko_cleaner_last_scan_timestamp_seconds > 6 * 3600
          and jocko_cleaner_last_scan_timestamp_seconds > 0)
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "Compaction of {{ $labels.instance }} is stuck"
          description: "Logs of {{ $labels.instance }} aren't compacted any more, or no cleaner thread has looked for hours. __consumer_offsets is among these logs."
          runbook_url: docs/operations/runbook.md#jockocompactionstuck
      - alert: JockoProduceSlow
        expr: >-
          histogram_quantile(0.99, sum by (job, instance, le)
          (rate(jocko_request_duration_seconds_bucket{api="Produce"}[5m]))) > 0.5
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "Produce takes {{ $value | humanizeDuration }} at {{ $labels.instance }}"
          description: "The 99th percentile of Produce has been above 500 ms for ten minutes."
          runbook_url: docs/operations/runbook.md#jockoproduceslow
      - alert: JockoRequestMemoryFull
        expr: jocko_request_memory_waiting_connections > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Connections of {{ $labels.instance }} wait for request memory"
          description: "{{ $value }} connections aren't read from, because requests in hand have taken all the memory they may."
          runbook_url: docs/operations/runbook.md#jockorequestmemoryfull
      - alert: JockoTransactionHangs
        expr: jocko_transactions_oldest_seconds > 3600
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "A transaction is open for {{ $value | humanizeDuration }}"
          description: "Consumers that read committed records don't get past it."
          runbook_url: docs/operations/runbook.md#jockotransactionhangs
      - alert: JockoDamage
        expr: increase(jocko_log_corrupt_reads_total[1h]) > 0 or jocko_log_corrupt_recoveries_total > 0
        labels: {severity: ticket}
        annotations:
          summary: "Damaged records at {{ $labels.instance }}"
          description: "Bytes on disk of {{ $labels.instance }} don't match their checksums."
          runbook_url: docs/operations/runbook.md#jockodamage
      - alert: JockoUncleanElection
        # The second term covers an election between a restart and the first scrape.
        expr: >-
          increase(jocko_unclean_leader_elections_total[1h]) > 0
          or (jocko_unclean_leader_elections_total > 0 and on (job, instance) time() - process_start_time_seconds < 3600)
        labels: {severity: page}
        annotations:
          summary: "Unclean leader election by {{ $labels.instance }}"
          description: "Acknowledged records may be lost. The log of {{ $labels.instance }} names the partitions."
          runbook_url: docs/operations/runbook.md#jockouncleanelection
      - alert: JockoQuarantinedLogs
        expr: jocko_log_dir_quarantined_bytes > 0
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "Quarantined logs use {{ $value | humanize1024 }}B on {{ $labels.instance }}"
          description: "Retention does not delete the -stray directories in {{ $labels.dir }}."
          runbook_url: docs/operations/runbook.md#jockoquarantinedlogs
      - alert: JockoPanics
        expr: increase(jocko_handler_panics_total[1h]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "A request made {{ $labels.instance }} panic"
          description: "It cost one connection, and its stack is in the log. It is a bug of Jocko's."
          runbook_url: docs/operations/runbook.md#jockopanics
