package jocko.test;

import com.grack.nanojson.JsonObject;
import com.grack.nanojson.JsonWriter;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;

/**
 * Kafka-compatible brokers and a schema registry in a child process, with their data in memory. JUnit tests get one from
 * {@link WithJocko}.
 *
 * <p>A cluster is thread-safe. A call that fails throws {@link JockoException}, and waits time out after 30 seconds by default.
 */
public final class JockoCluster implements AutoCloseable {
    static final Duration TIMEOUT = Duration.ofSeconds(30);

    final Control control;
    private final List<Broker> brokers = new ArrayList<>();
    private boolean hasApplicationStarted;

    private JockoCluster(Control control) {
        this.control = control;
        var listed = control.ready.getArray("brokers");
        for (int i = 0; i < listed.size(); i++) {
            brokers.add(new Broker(control, i + 1, listed.getObject(i).getString("address")));
        }
    }

    /** Starts one broker on free ports. */
    public static JockoCluster start() {
        return builder().start();
    }

    /** Returns a builder for a cluster with other options. */
    public static Builder builder() {
        return new Builder();
    }

    /** Returns the value for a client's {@code bootstrap.servers}. */
    public String bootstrapServers() {
        return control.ready.getString("bootstrap_servers");
    }

    /** Returns the URL of the schema registry, or null if it is disabled. */
    public String schemaRegistryUrl() {
        return control.ready.getString("schema_registry_url");
    }

    /** Returns the URL at which a browser shows the cluster's topics and groups, or null if the console is disabled. */
    public String consoleUrl() {
        return control.ready.getString("console_url");
    }

    /** Returns the CA's certificate in PEM, or null without TLS. */
    public Path caFile() {
        String file = control.ready.getString("ca_file");
        return file == null ? null : Path.of(file);
    }

    /** Returns the last 64 KiB of the brokers' log. */
    public String log() {
        return control.log();
    }

    /** Creates a topic with the default partitions and replicas. */
    public void createTopic(String name) {
        declareTopics(List.of(Map.of("name", name)));
    }

    /** Creates a topic with the default replicas. */
    public void createTopic(String name, int partitions) {
        declareTopics(List.of(Map.of("name", name, "partitions", partitions)));
    }

    /** Creates a topic. */
    public void createTopic(String name, int partitions, int replicas, Map<String, ?> configs) {
        declareTopics(List.of(Map.of("name", name, "partitions", partitions, "replicas", replicas, "configs", configs)));
    }

    /** Deletes a topic, and waits until the brokers have noticed. It fails if the topic does not exist. */
    public void deleteTopic(String name) {
        control.waitFor("/delete-topic", Map.of("topic", name), TIMEOUT);
    }

    /** Stores a record without a key, and returns the stored record. {@link NewRecord#value} describes the value. */
    public JockoRecord produce(String topic, Object value) {
        return produce(NewRecord.to(topic).value(value));
    }

    /** Stores a record, and returns the stored record. {@link NewRecord#value} describes the key and the value. */
    public JockoRecord produce(String topic, Object key, Object value) {
        return produce(NewRecord.to(topic).key(key).value(value));
    }

    /** Stores a record with acks=all, and returns the stored record. */
    public JockoRecord produce(NewRecord record) {
        return new JockoRecord(control.waitFor("/produce", record.fields, TIMEOUT));
    }

    /**
     * Is like {@link #produce(NewRecord)} for several records, and much faster than a call for each. It returns the stored records in
     * the same order. If one does not match its schema, none is stored.
     */
    public List<JockoRecord> produceAll(List<NewRecord> records) {
        var fields = records.stream().map(record -> record.fields).collect(Collectors.toList());
        return parseRecords(control.waitFor("/produce-all", Map.of("records", fields), TIMEOUT));
    }

    /**
     * Returns the committed records that a topic has now. The records of a partition are in the order of their offsets, and the
     * partitions are merged by timestamp.
     */
    public List<JockoRecord> records(String topic) {
        return records(topic, 0);
    }

    /** Waits until the topic has at least this many committed records, and returns all of them, like {@link #records(String)}. */
    public List<JockoRecord> records(String topic, int count) {
        return records(topic, count, TIMEOUT);
    }

    /** Is {@link #records(String, int)} with another timeout. */
    public List<JockoRecord> records(String topic, int count, Duration timeout) {
        return parseRecords(control.waitFor("/records", Map.of("topic", topic, "count", count), timeout));
    }

    private static List<JockoRecord> parseRecords(JsonObject response) {
        var records = new ArrayList<JockoRecord>();
        for (Object fields : response.getArray("records")) {
            records.add(new JockoRecord((JsonObject) fields));
        }
        return records;
    }

    /**
     * Returns the cluster to its baseline, which is its state at the start unless {@link #setBaseline} was called. It removes all
     * records, groups and fault rules, makes all brokers available, and restores the topics, configs, schemas, users, ACLs and quotas.
     *
     * <p>Clients that are still running, such as Spring's listeners, keep working. Their topics are emptied instead of being
     * recreated, so the offsets continue where they were.
     */
    public void reset() {
        control.waitFor("/reset", Map.of(), TIMEOUT);
    }

    /** Makes the current topics, configs, schemas, users, ACLs and quotas the state to which {@link #reset} returns. */
    public void setBaseline() {
        control.waitFor("/baseline", Map.of(), TIMEOUT);
    }

    /** Declares topics, schemas, users, ACLs and quotas with a document of {@code jocko apply}, in YAML or JSON. */
    public void apply(String document) {
        control.call("POST", "/apply", document);
    }

    /** Returns all brokers in the order of their IDs. */
    public List<Broker> brokers() {
        return List.copyOf(brokers);
    }

    /** Returns the broker with this ID, from 1. */
    public Broker broker(int id) {
        if (id < 1 || id > brokers.size()) {
            throw new JockoException("no broker " + id + ": the IDs are 1 to " + brokers.size());
        }
        return brokers.get(id - 1);
    }

    /** Waits until an available broker leads the partition, and returns it. */
    public Broker leader(String topic, int partition) {
        return waitForLeader("/wait/leader", Map.of("topic", topic, "partition", partition));
    }

    /** Makes another broker lead the partition, and returns it. */
    public Broker moveLeader(String topic, int partition) {
        return waitForLeader("/move-leader", Map.of("topic", topic, "partition", partition));
    }

    /** Makes this broker lead the partition, and returns it. */
    public Broker moveLeader(String topic, int partition, Broker broker) {
        return waitForLeader("/move-leader", Map.of("topic", topic, "partition", partition, "broker", broker.id()));
    }

    /** Waits until the group is stable with at least one member. */
    public void waitForGroup(String group) {
        control.waitFor("/wait/group", Map.of("group", group), TIMEOUT);
    }

    /** Waits until the group is stable with this many members. */
    public void waitForGroup(String group, int members) {
        waitForGroup(group, members, TIMEOUT);
    }

    /** Is {@link #waitForGroup(String, int)} with another timeout. */
    public void waitForGroup(String group, int members, Duration timeout) {
        control.waitFor("/wait/group", Map.of("group", group, "members", members), timeout);
    }

    /** Waits until the group has committed all records of the topics: by default, those that it is assigned or has committed. */
    public void waitForZeroLag(String group, String... topics) {
        waitForZeroLag(group, TIMEOUT, topics);
    }

    /** Is {@link #waitForZeroLag(String, String...)} with another timeout. */
    public void waitForZeroLag(String group, Duration timeout, String... topics) {
        control.waitFor("/wait/lag", Map.of("group", group, "topics", List.of(topics)), timeout);
    }

    /** Adds a fault rule to all brokers. */
    public Fault addFault(FaultRule rule) {
        return new Fault(control, control.call("POST", "/faults", JsonWriter.string(rule.fields)).getInt("id"));
    }

    /** Ends the process. It is idempotent, and fails only if the process has died and no call has reported that. */
    @Override
    public void close() {
        control.close();
    }

    /** Includes the console's URL, so that a debugger shows it. */
    @Override
    public String toString() {
        return "Jocko at " + bootstrapServers() + ", console at " + consoleUrl();
    }

    /** On its first call, extends the baseline by what the application has set up, such as the topics of its NewTopic beans. */
    synchronized void noteApplicationStarted() {
        if (!hasApplicationStarted) {
            setBaseline();
            hasApplicationStarted = true;
        }
    }

    private void declareTopics(List<Map<String, ?>> topics) {
        apply(JsonWriter.string(Map.of("topics", topics)));
    }

    private Broker waitForLeader(String path, Map<String, ?> body) {
        return broker(control.waitFor(path, body, TIMEOUT).getInt("leader"));
    }

    /** The options of a cluster. {@link #start} validates them. */
    public static final class Builder {
        private final List<String> flags = new ArrayList<>();
        private final List<Map<String, ?>> topics = new ArrayList<>();

        private Builder() {}

        /** Runs 1 to 9 brokers. */
        public Builder nodes(int nodes) {
            return flag("--nodes=" + nodes);
        }

        /** Uses this port and those after it, instead of free ones. */
        public Builder port(int port) {
            return flag("--port=" + port);
        }

        /** Sets a broker config. */
        public Builder config(String key, Object value) {
            return flag("--override=" + key + "=" + value);
        }

        /** Adds a user, and requires SASL with SCRAM or PLAIN. */
        public Builder user(String name, String password) {
            return flag("--user=" + name + ":" + password);
        }

        /** Requires TLS. Clients must trust {@link JockoCluster#caFile}. */
        public Builder tls() {
            return flag("--tls");
        }

        /** Creates topics with the default partitions and replicas. */
        public Builder topics(String... names) {
            List.of(names).forEach(name -> topics.add(Map.of("name", name)));
            return this;
        }

        /** Starts a cluster, and returns when it is ready. A failure leaves no process. */
        public JockoCluster start() {
            var cluster = new JockoCluster(new Control(flags));
            try {
                if (!topics.isEmpty()) {
                    cluster.declareTopics(topics);
                    cluster.setBaseline();
                }
                return cluster;
            } catch (JockoException e) {
                cluster.close();
                throw e;
            }
        }

        Builder flag(String flag) {
            flags.add(flag);
            return this;
        }
    }
}
