import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Usage: ShareWorker ADDRESS GROUP TOPIC COUNT. See TestShareConsumers. */
public class ShareWorker {
    public static void main(String[] args) {
        Map<String, Object> config = Map.of(
                "bootstrap.servers", args[0], "group.id", args[1], "share.acknowledgement.mode", "explicit",
                "share.acquire.mode", "record_limit", "max.poll.records", "7");
        try (var consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(args[2]));
            boolean renewed = false;
            for (int remaining = Integer.parseInt(args[3]); remaining > 0; ) {
                var records = consumer.poll(Duration.ofSeconds(1));
                if (records.count() > 7) throw new IllegalStateException(records.count() + " records");
                for (var r : records) {
                    if (!renewed) { // the next poll returns the record again
                        consumer.acknowledge(r, AcknowledgeType.RENEW);
                        renewed = true;
                        continue;
                    }
                    short count = r.deliveryCount().orElseThrow();
                    consumer.acknowledge(r, r.offset() % 10 == 3 && count == 1 ? AcknowledgeType.RELEASE
                            : r.offset() % 10 == 7 ? AcknowledgeType.REJECT : AcknowledgeType.ACCEPT);
                    System.out.println(r.key() + " " + count);
                    remaining--;
                }
                consumer.commitSync().values().forEach(error -> error.ifPresent(e -> { throw e; }));
            }
        }
    }
}
