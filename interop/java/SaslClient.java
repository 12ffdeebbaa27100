import java.io.FileReader;
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * For each properties file among the arguments, produces a record to the topic that its client.id names, consumes it
 * and prints it. With the property await.reauthentication, it first produces until it has re-authenticated.
 */
public class SaslClient {
    public static void main(String[] files) throws Exception {
        for (String file : files) {
            Properties p = new Properties();
            p.load(new FileReader(file));
            String topic = p.getProperty("client.id");
            try (var producer = new KafkaProducer<>(p, new StringSerializer(), new StringSerializer())) {
                do {
                    producer.send(new ProducerRecord<>(topic, topic)).get();
                } while (p.containsKey("await.reauthentication") && !reauthenticated(producer));
            }
            try (var consumer = new KafkaConsumer<>(p, new StringDeserializer(), new StringDeserializer())) {
                consumer.assign(List.of(new TopicPartition(topic, 0)));
                consumer.seekToBeginning(List.of());
                System.out.println(consumer.poll(Duration.ofSeconds(60)).iterator().next().value());
            }
        }
    }

    private static boolean reauthenticated(KafkaProducer<?, ?> producer) throws InterruptedException {
        Thread.sleep(50);
        return producer.metrics().entrySet().stream().anyMatch(m ->
            m.getKey().name().equals("successful-reauthentication-total") && (double) m.getValue().metricValue() > 0);
    }
}
