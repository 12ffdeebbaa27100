import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.stream.IntStream;
import jocko.test.JockoCluster;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.springframework.kafka.test.EmbeddedKafkaKraftBroker;

/** Starts and stops a test fixture repeatedly, and writes the measurements as JSON. Arguments: KIND NODES FILE. */
public class Fixture {
    public static void main(String[] args) throws Exception {
        ClassLoader.getSystemResource("absent"); // opens all jars, as a test runner has done before its first test
        ProcessHandle jvm = ProcessHandle.current();
        double before = peakMiB(jvm), growth = 0, child = 0;
        double[] ms = new double[10];
        for (int i = 0; i < ms.length; i++) {
            long began = System.nanoTime();
            try (AutoCloseable fixture = start(args[0], Integer.parseInt(args[1]))) {
                ms[i] = (System.nanoTime() - began) / 1e6;
                if (i == 0) {
                    growth = peakMiB(jvm) - before;
                    for (ProcessHandle process : jvm.children().toList()) {
                        child += peakMiB(process);
                    }
                }
                began = System.nanoTime();
            }
            ms[i] += (System.nanoTime() - began) / 1e6;
        }
        Arrays.sort(ms, 5, 10); // the warm time is the median of the last five
        String reset = args[0].equals("jocko") ? ", \"reset ms\": " + measureReset(Integer.parseInt(args[1])) : "";
        Files.writeString(Path.of(args[2]), String.format(Locale.ROOT, """
                {"cold ms": %f, "warm ms": %f, "peak RSS MiB": %f, "JVM growth MiB": %f%s}""", ms[0], ms[7], growth + child, growth, reset));
        System.exit(0);
    }

    /** Returns the median time of a reset after a test that has used ten topics and two groups. Half of the topics are recreated. */
    static double measureReset(int nodes) {
        List<String> topics = IntStream.range(0, 10).mapToObj(i -> "topic-" + i).toList();
        double[] ms = new double[9];
        try (var jocko = JockoCluster.builder().nodes(nodes).topics(topics.subList(0, 5).toArray(String[]::new)).start()) {
            for (int i = 0; i < ms.length; i++) {
                topics.forEach(topic -> jocko.produce(topic, "tea"));
                consume(jocko, "billing", topics);
                consume(jocko, "shipping", topics);
                long began = System.nanoTime();
                jocko.reset();
                ms[i] = (System.nanoTime() - began) / 1e6;
            }
        }
        Arrays.sort(ms);
        return ms[ms.length / 2];
    }

    /** Reads and commits one record of each topic. */
    static void consume(JockoCluster jocko, String group, List<String> topics) {
        Map<String, Object> config = Map.of(
                "bootstrap.servers", jocko.bootstrapServers(), "group.id", group, "auto.offset.reset", "earliest", "fetch.max.wait.ms", 10);
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(topics);
            for (int count = 0; count < topics.size(); ) {
                count += consumer.poll(Duration.ofSeconds(1)).count();
            }
            consumer.commitSync();
        }
    }

    static AutoCloseable start(String kind, int nodes) {
        if (kind.equals("jocko")) {
            return JockoCluster.builder().nodes(nodes).topics("orders").start();
        }
        var kafka = new EmbeddedKafkaKraftBroker(nodes, 1, "orders");
        // With the defaults, Kafka spends much of the time waiting for timers.
        kafka.brokerProperties(Map.of(
                "controlled.shutdown.enable", "false",
                "broker.heartbeat.interval.ms", "100",
                "controller.quorum.election.timeout.ms", "200",
                "controller.quorum.append.linger.ms", "0"));
        kafka.afterPropertiesSet();
        return kafka::destroy;
    }

    static double peakMiB(ProcessHandle process) throws Exception {
        String status = Files.readString(Path.of("/proc", Long.toString(process.pid()), "status"));
        return Double.parseDouble(status.split("VmHWM:")[1].split("kB")[0]) / 1024;
    }
}
