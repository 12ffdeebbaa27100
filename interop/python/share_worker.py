"""Usage: share_worker.py ADDRESS GROUP TOPIC COUNT. See TestShareConsumers."""

import sys

from confluent_kafka import AcknowledgeType, ShareConsumer

address, group, topic, remaining = sys.argv[1], sys.argv[2], sys.argv[3], int(sys.argv[4])
config = {"bootstrap.servers": address, "group.id": group, "share.acknowledgement.mode": "explicit"}
with ShareConsumer(config) as consumer:
    consumer.subscribe([topic])
    while remaining > 0:
        for m in consumer.poll(1):
            if m.error():
                sys.exit(str(m.error()))
            if m.offset() % 10 == 3 and m.delivery_count() == 1:
                consumer.acknowledge(m, AcknowledgeType.RELEASE)
            else:
                consumer.acknowledge(m, AcknowledgeType.REJECT if m.offset() % 10 == 7 else AcknowledgeType.ACCEPT)
            print(m.key().decode(), m.delivery_count())
            remaining -= 1
        for error in consumer.commit_sync().values():
            if error:
                sys.exit(str(error))
