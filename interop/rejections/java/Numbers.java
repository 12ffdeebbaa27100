import java.util.Properties;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** Sends numbers at a steady pace: ADDRESS TOPIC COUNT MILLISECONDS. Prints how many failed, and why the first did. */
class Numbers {
  public static void main(String[] args) throws Exception {
    var config = new Properties();
    config.put("bootstrap.servers", args[0]);
    config.put("key.serializer", StringSerializer.class.getName());
    config.put("value.serializer", StringSerializer.class.getName());
    var failed = new AtomicInteger();
    var why = new AtomicReference<>("");
    try (var producer = new KafkaProducer<String, String>(config)) {
      for (int i = 0; i < Integer.parseInt(args[2]); i++) {
        producer.send(new ProducerRecord<>(args[1], Integer.toString(i)), (to, e) -> {
          if (e != null) {
            failed.incrementAndGet();
            why.compareAndSet("", e.getClass().getSimpleName());
          }
        });
        Thread.sleep(Long.parseLong(args[3]));
      }
    }
    System.out.println(failed + " " + why);
  }
}
