package shop;

import static org.assertj.core.api.Assertions.*;

import java.net.*;
import java.time.*;
import java.util.*;
import java.util.concurrent.FutureTask;
import jocko.test.*;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.common.*; // No name of the kit may collide with these.
import org.junit.jupiter.api.*;

class Calls {
    static void assertFails(Runnable call, String cause) {
        assertThatThrownBy(call::run).isInstanceOf(JockoException.class).hasMessageContaining(cause);
    }

    @Test
    @WithJocko(nodes = 3)
    void brokers(JockoCluster jocko) throws Exception {
        jocko.createTopic("orders", 1, 3, Map.of("min.insync.replicas", 2));
        var shop = new Shop(jocko.bootstrapServers());
        shop.placeOrder("tea");
        assertThat(jocko.brokers()).extracting(Broker::address).containsExactly(jocko.bootstrapServers().split(","));
        Broker first = jocko.leader("orders", 0);
        assertThat(jocko.moveLeader("orders", 0)).isNotEqualTo(first);
        assertThat(jocko.moveLeader("orders", 0, first)).isEqualTo(jocko.broker(first.id()));
        first.pause();
        first.resume();
        first.isolate();
        first.rejoin();
        first.restart();
        first.kill();
        assertThat(jocko.leader("orders", 0)).isNotEqualTo(first);
        first.start();
        first.stop();
        first.loseDisk();
        first.start();
        assertThat(jocko.records("orders")).hasSize(1);
    }

    @Test
    @WithJocko
    void records(JockoCluster jocko) {
        jocko.createTopic("orders", 2);
        byte[] binary = {-1};
        JockoRecord stored = jocko.produce(NewRecord.to("orders").key(binary).value(Map.of("id", 1L << 60))
                .header("trace", "th\u00e9").header("raw", binary).partition(1).timestamp(Instant.ofEpochMilli(5)));
        assertThat(jocko.records("orders")).containsExactly(stored);
        assertThat(List.of(stored.topic(), stored.partition(), stored.offset(), stored.timestamp(), stored.valueAsMap()))
                .isEqualTo(List.of("orders", 1, 0L, Instant.ofEpochMilli(5), Map.of("id", 1L << 60)));
        assertThat(stored.keyBytes()).isEqualTo(binary).isEqualTo(stored.headerBytes("raw"));
        assertThat(stored.headers()).containsEntry("trace", "th\u00e9");

        assertThat(jocko.produce("orders", "alice", null).key()).isEqualTo("alice");
        jocko.produce("orders", "");
        assertThat(jocko.records("orders", 3)).extracting(JockoRecord::value).contains(null, "");
        assertFails(() -> jocko.records("orders", 4, Duration.ofMillis(100)), "3 of 4 records");
        assertThatThrownBy(() -> jocko.produce("orders", new Shop(""))).hasMessageContaining("serialize it to a byte[]");

        var several = jocko.produceAll(List.of(NewRecord.to("invoices").value("tea"), NewRecord.to("invoices").key("alice").value("cake")));
        assertThat(several).extracting(JockoRecord::value).containsExactly("tea", "cake");
        assertThat(jocko.records("invoices")).isEqualTo(several);

        jocko.deleteTopic("orders");
        assertFails(() -> jocko.records("orders"), "does not exist");
    }

    @Test
    @WithJocko(topics = "orders")
    void reset(JockoCluster jocko) {
        jocko.produce("orders", "tea");
        jocko.createTopic("refunds");
        jocko.reset();
        assertThat(jocko.records("orders")).isEmpty();
        assertFails(() -> jocko.records("refunds"), "does not exist");
        jocko.createTopic("refunds");
        jocko.setBaseline();
        jocko.reset();
        assertThat(jocko.records("refunds")).isEmpty();
    }

    // A transactional producer cannot continue its sequence numbers in a topic that was recreated.
    @Test
    @WithJocko(topics = "orders")
    void resetUnderARunningProducer(JockoCluster jocko) {
        Map<String, Object> config = Map.of("bootstrap.servers", jocko.bootstrapServers(), "transactional.id", "shop");
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            producer.initTransactions();
            for (String item : List.of("tea", "cake", "jam")) {
                producer.beginTransaction();
                producer.send(new ProducerRecord<>("orders", item));
                producer.commitTransaction();
                assertThat(jocko.records("orders")).extracting(JockoRecord::value).containsExactly(item);
                jocko.reset();
            }
        }
    }

    @Test
    @WithJocko
    void console(JockoCluster jocko) throws Exception {
        assertThat(new String(URI.create(jocko.consoleUrl()).toURL().openStream().readAllBytes())).contains("<title>");
    }

    @Test
    @WithJocko
    void faults(JockoCluster jocko) throws Exception {
        jocko.createTopic("orders", 1);
        Fault other = jocko.addFault(FaultRule.produce().clientId("other").dropResponse());
        Fault failed = jocko.addFault(FaultRule.produce().topic("orders").partition(0).count(2).error("NOT_ENOUGH_REPLICAS"));
        Fault delayed = jocko.addFault(FaultRule.produce().count(-1).delay(Duration.ofMillis(10)));
        new Shop(jocko.bootstrapServers()).placeOrder("tea");
        failed.waitForHits();
        delayed.waitForHits(1);
        delayed.close();
        new Shop(jocko.bootstrapServers()).placeOrder("tea");
        assertThat(List.of(other, failed, delayed)).extracting(Fault::hits).containsExactly(0, 2, 1);
        assertFails(() -> other.waitForHits(1, Duration.ofMillis(10)), "hit");
        List.of(FaultRule.fetch(), FaultRule.offsetCommit(), FaultRule.endTxn()).forEach(r -> jocko.addFault(r.dropResponse()).remove());
    }

    @Test
    @WithJocko
    void registry(JockoCluster jocko) throws Exception {
        jocko.apply("schemas: [{subject: orders-value, type: avro, schema: '\"string\"'}]");
        assertThat(URI.create(jocko.schemaRegistryUrl() + "/subjects").toURL().openStream()).hasContent("[\"orders-value\"]");
        JockoRecord order = jocko.produce("orders", "a");
        assertThat(order.value()).isEqualTo("\"a\"");
        assertThat(order.valueBytes()).containsExactly(0, 0, 0, 0, 1, 2, 'a');
        assertThat(List.of(order.keySchemaId(), order.valueSchemaId())).containsExactly(OptionalInt.empty(), OptionalInt.of(1));
    }

    @Test
    @WithJocko(tls = true, users = "alice:a, b:c", topics = "orders", config = "num.partitions=4")
    void security(JockoCluster jocko) throws Exception {
        try (var admin = Admin.create(Map.of("bootstrap.servers", jocko.bootstrapServers(), "security.protocol", "SASL_SSL",
                "ssl.truststore.type", "PEM", "ssl.truststore.location", jocko.caFile().toString(), "sasl.mechanism", "SCRAM-SHA-256",
                "sasl.jaas.config", "org.apache.kafka.common.security.scram.ScramLoginModule required username=alice password='a, b:c';"))) {
            assertThat(admin.describeTopics(List.of("orders")).allTopicNames().get().get("orders").partitions()).hasSize(4);
        }
    }

    @Test
    void fixedPortAndClose() {
        JockoCluster first = JockoCluster.builder().tls().user("alice", "secret").start();
        int port = Integer.parseInt(first.bootstrapServers().split(":")[1]);
        assertFails(() -> JockoCluster.builder().port(port).start(), "" + port);
        first.close();
        first.close();
        assertThat(first.caFile()).doesNotExist();
        assertFails(() -> first.createTopic("orders"), "closed");
        try (JockoCluster second = JockoCluster.builder().port(port).start()) {
            assertThat(second.bootstrapServers()).isEqualTo(first.bootstrapServers());
        }
    }

    @Test
    @WithJocko
    void badInput(JockoCluster jocko) {
        var children = ProcessHandle.current().children().toList();
        assertThatThrownBy(() -> JockoCluster.builder().config("no.such.key", 1).start()).message().containsPattern("^jocko exited.*no.such.key");
        assertFails(() -> JockoCluster.builder().topics("a/b").start(), "a/b");
        assertThat(ProcessHandle.current().children()).isSubsetOf(children);
        assertFails(() -> jocko.addFault(FaultRule.produce().error("<$1\u00e9\"\n>")), "<$1\u00e9\\\"\\n>");
        assertFails(() -> jocko.broker(2), "no broker 2");
        assertFails(() -> jocko.waitForGroup("nobody", 1, Duration.ofMillis(100)), "nobody");
        assertFails(() -> jocko.waitForZeroLag("nobody", Duration.ofMillis(100)), "nobody");
    }

    @Test
    void unsupportedPlatform() {
        String arch = System.setProperty("os.arch", "s390x");
        try {
            assertFails(JockoCluster::start, "s390x");
        } finally {
            System.setProperty("os.arch", arch);
        }
    }

    @Test
    @WithJocko
    void ignoresProxies(JockoCluster jocko) {
        ProxySelector selector = ProxySelector.getDefault();
        ProxySelector.setDefault(ProxySelector.of(new InetSocketAddress("127.0.0.1", 1)));
        try {
            jocko.createTopic("orders");
        } finally {
            ProxySelector.setDefault(selector);
        }
    }

    // Linux regards the thread as the parent.
    @Test
    void outlivesItsThread() throws Exception {
        var start = new FutureTask<>(JockoCluster::start);
        new Thread(start).start();
        try (JockoCluster jocko = start.get()) {
            Thread.sleep(500);
            jocko.createTopic("orders");
        }
    }
}
