#!/bin/bash
# Regenerates kafka.tar.gz: the directories of Apache Kafka 4.4 with a separate controller (node 9, dynamic quorum) and
# two brokers (nodes 1 and 2). Broker 1 stops first, so only the others know the topic "late".
#
# Usage: CLASSPATH='KAFKA/libs/*' JOCKO=bin/jocko generate.sh
set -euo pipefail
out=$(cd "$(dirname "$0")" && pwd)/kafka.tar.gz
work=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null; wait; rm -rf "$work"' EXIT
cd "$work"
declare -A pid
for id in 9 1 2; do
  role=broker listener=PLAINTEXT://127.0.0.1:2909$id format=--no-initial-controllers
  [ $id = 9 ] && role=controller listener=CONTROLLER://127.0.0.1:29099 format=--standalone
  mkdir $id
  cat >$id/server.properties <<P
process.roles=$role
node.id=$id
listeners=$listener
controller.listener.names=CONTROLLER
controller.quorum.bootstrap.servers=127.0.0.1:29099
log.dirs=data
log.retention.ms=-1
log.index.size.max.bytes=4096
metadata.max.idle.interval.ms=0
metadata.log.max.record.bytes.between.snapshots=1200
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:ANONYMOUS
P
  (cd $id && java kafka.tools.StorageTool format -t MkU3OEVBNTcwNTJENDM2Qg -c server.properties $format >../$id.log 2>&1)
  (cd $id && exec java -Xmx256m -XX:TieredStopAtLevel=1 kafka.Kafka server.properties >../$id.log 2>&1) &
  pid[$id]=$!
done
export JOCKO_BOOTSTRAP=127.0.0.1:29092
until "$JOCKO" topic create orders --partitions 2 --replication-factor 2 --config segment.ms=1; do sleep 1; done
for i in $(seq 5); do
  for partition in 0 1; do echo "order $i" | "$JOCKO" produce orders --partition $partition; done
done
"$JOCKO" acl create --allow-principal alice --operation read --topic orders
"$JOCKO" quota set --user alice producer_byte_rate=1MB
stop() { kill "${pid[$1]}" && wait "${pid[$1]}" || true; }
stop 1
"$JOCKO" topic create late --partitions 1 --replication-factor 1
echo "order 6" | "$JOCKO" produce orders --partition 0
stop 2
stop 9
tar czf "$out" --owner=0 --group=0 --exclude='*/__cluster_metadata-0/*index' 1 2 9
