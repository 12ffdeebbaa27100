import java.io.FileReader;
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * RoundTrips PROPERTIES TOPIC COUNT PAUSE_MS produces the numbers below COUNT, and prints each when a group member has consumed
 * it. The producer and the consumer stay open throughout.
 */
public class RoundTrips {
    public static void main(String[] args) throws Exception {
        Properties p = new Properties();
        p.load(new FileReader(args[0]));
        String topic = args[1];
        p.putAll(java.util.Map.of("group.id", topic, "auto.offset.reset", "earliest"));
        try (var producer = new KafkaProducer<>(p, new StringSerializer(), new StringSerializer());
                var consumer = new KafkaConsumer<>(p, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic));
            for (int i = 0; i < Integer.parseInt(args[2]); i++) {
                producer.send(new ProducerRecord<>(topic, Integer.toString(i))).get();
                consumer.poll(Duration.ofSeconds(60)).forEach(r -> System.out.println(r.value()));
                Thread.sleep(Long.parseLong(args[3]));
            }
        }
    }
}
