#!/bin/bash
# Calls Kafka's tools as init containers do, on a new broker at $1 that has an authorizer and ID 1. The script also
# passes with Apache Kafka's own tools and broker.
set -eux -o pipefail
at=(--bootstrap-server "$1")
# prints PATTERN COMMAND ... checks that the command succeeds and that a line of its output matches.
prints() {
  local output
  output=$("${@:2}" "${at[@]}")
  grep -qE -- "$1" <<<"$output"
}
lacks() {
  local output
  output=$("${@:2}" "${at[@]}")
  ! grep -qE -- "$1" <<<"$output"
}

[[ $(kafka-broker-api-versions "${at[@]}" | grep -c 'id: ') == 1 ]]
prints '^[a-z0-9.]+:[0-9]+ \(id: 1 rack: null' kafka-broker-api-versions

prints '^Created topic orders\.$' kafka-topics --create --topic orders --replica-assignment 1
lacks 'Created' kafka-topics --create --if-not-exists --topic orders --partitions 1 --replication-factor 1
kafka-topics "${at[@]}" --create --topic scratch --replica-assignment 1,1
kafka-topics "${at[@]}" --alter --topic scratch --partitions 3
prints $'^Topic: scratch\tTopicId: .*\tPartitionCount: 3\tReplicationFactor: 1\tConfigs: ' kafka-topics --describe --topic scratch
prints $'^\tTopic: scratch\tPartition: 2\tLeader: 1\tReplicas: 1\tIsr: 1' kafka-topics --describe
prints '[0-9]' kafka-topics --version
kafka-topics "${at[@]}" --delete --if-exists --topic scratch

kafka-configs "${at[@]}" --alter --entity-type topics --entity-name orders --add-config 'cleanup.policy=[compact,delete],retention.ms=7654321'
prints 'compact,delete' kafka-configs --describe --topic orders
kafka-configs "${at[@]}" --alter --topic orders --delete-config cleanup.policy,retention.ms
lacks 'retention.ms' kafka-configs --describe --topic orders
kafka-configs "${at[@]}" --alter --entity-type brokers --entity-default --add-config log.retention.ms=7654321
prints 'log.retention.ms' kafka-configs --describe --broker-defaults
kafka-configs "${at[@]}" --alter --entity-type users --entity-name alice --entity-type clients --entity-default --add-config producer_byte_rate=1024
prints 'producer_byte_rate' kafka-configs --describe --user alice --client-defaults
for password in first-secret second-secret; do
  kafka-configs "${at[@]}" --alter --entity-type users --entity-name alice --add-config "SCRAM-SHA-512=[iterations=8192,password=$password]"
done
prints 'SCRAM-SHA-512' kafka-configs --describe --entity-type users --entity-name alice
lacks 'SCRAM-SHA-512' kafka-configs --describe --entity-type users --entity-name bob

kafka-acls "${at[@]}" --add --allow-principal User:alice --operation Read --operation DescribeConfigs --topic pay. --resource-pattern-type PREFIXED
prints 'DESCRIBE_CONFIGS' kafka-acls --list --topic pay.roll --resource-pattern-type match
kafka-acls "${at[@]}" --add --deny-principal User:bob --deny-host 192.0.2.1 --topic private --force
prints '192.0.2.1.*ALL|ALL.*192.0.2.1' kafka-acls --list --topic private
kafka-acls "${at[@]}" --add --allow-principal User:carol --consumer --topic public --group '*'
prints 'User:carol' kafka-acls --list
kafka-acls "${at[@]}" --add --allow-principal User:dave --operation Describe --cluster kafka-cluster
prints 'User:dave' kafka-acls --list --cluster

printf 'a:1\nb:2\n' | kafka-console-producer "${at[@]}" --topic orders --property parse.key=true --property key.separator=:
echo 3 | kafka-console-producer "${at[@]}" --topic orders
prints $'^null\t3$' kafka-console-consumer --topic orders --from-beginning --max-messages 3 --property print.key=true
prints $'^CreateTime:[0-9]+\tb\t2$' kafka-console-consumer --topic orders --partition 0 --offset 1 --max-messages 1 \
  --property print.timestamp=true --property print.key=true
kafka-topics "${at[@]}" --create --topic lines --replica-assignment 1
printf 'a\n\n b\\n\r\nc' | kafka-console-producer "${at[@]}" --topic lines
[[ $(kafka-console-consumer "${at[@]}" --topic lines --from-beginning --max-messages 4 --timeout-ms 10000) == $'a\n\n b\\n\nc' ]]
lacks '^[123]$' kafka-console-consumer --topic later --timeout-ms 3000
kafka-topics "${at[@]}" --alter --if-exists --topic absent --partitions 2
lacks '^[123]$' kafka-console-consumer --topic orders --timeout-ms 3000
prints '^2$' kafka-console-consumer --topic orders --from-beginning --group readers --timeout-ms 10000

prints '^readers$' kafka-consumer-groups --list
prints 'orders +0 +3 ' kafka-consumer-groups --describe --group readers
kafka-consumer-groups "${at[@]}" --reset-offsets --group readers --topic orders:0 --shift-by -1 --execute
prints '^3$' kafka-console-consumer --topic orders --group readers --max-messages 1
kafka-consumer-groups "${at[@]}" --delete --group readers
prints '__consumer_offsets' kafka-topics --list
lacks '__consumer_offsets|scratch' kafka-topics --describe --exclude-internal
