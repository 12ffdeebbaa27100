package jocko.test;

import java.time.Duration;
import java.util.HashMap;
import java.util.Map;

/** An immutable rule for {@link JockoCluster#addFault}. It needs one of {@link #error}, {@link #delay} and {@link #dropResponse}. */
public final class FaultRule {
    final Map<String, Object> fields;

    private FaultRule(Map<String, Object> fields) {
        this.fields = fields;
    }

    /** Matches the next Produce request. */
    public static FaultRule produce() {
        return new FaultRule(Map.of("api", "Produce"));
    }

    /** Matches the next Fetch request. */
    public static FaultRule fetch() {
        return new FaultRule(Map.of("api", "Fetch"));
    }

    /** Matches the next OffsetCommit request. */
    public static FaultRule offsetCommit() {
        return new FaultRule(Map.of("api", "OffsetCommit"));
    }

    /** Matches the next EndTxn request. */
    public static FaultRule endTxn() {
        return new FaultRule(Map.of("api", "EndTxn"));
    }

    /** Matches only this topic. */
    public FaultRule topic(String topic) {
        return with("topic", topic);
    }

    /** Matches only this partition. */
    public FaultRule partition(int partition) {
        return with("partition", partition);
    }

    /** Matches only this client ID. */
    public FaultRule clientId(String clientId) {
        return with("client_id", clientId);
    }

    /** Affects this many requests instead of one; -1 is unlimited. */
    public FaultRule count(int count) {
        return with("count", count);
    }

    /** Returns a Kafka error, such as {@code NOT_ENOUGH_REPLICAS}, and stores nothing. */
    public FaultRule error(String name) {
        return with("error", name);
    }

    /** Does the work, and sends the response this much later. */
    public FaultRule delay(Duration delay) {
        return with("delay_ms", delay.toMillis());
    }

    /** Does the work, and closes the connection instead of responding. */
    public FaultRule dropResponse() {
        return with("drop_response", true);
    }

    private FaultRule with(String name, Object value) {
        var copy = new HashMap<>(fields);
        copy.put(name, value);
        return new FaultRule(copy);
    }
}
