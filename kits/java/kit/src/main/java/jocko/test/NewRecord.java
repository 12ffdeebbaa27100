package jocko.test;

import com.grack.nanojson.JsonWriter;
import com.grack.nanojson.JsonWriterException;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Base64;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** An immutable record for {@link JockoCluster#produce(NewRecord)}. Its key and its value are null until they are set. */
public final class NewRecord {
    final Map<String, Object> fields;

    private NewRecord(Map<String, Object> fields) {
        this.fields = fields;
    }

    /** Begins a record for this topic. */
    public static NewRecord to(String topic) {
        return new NewRecord(Map.of("topic", topic, "headers", List.of()));
    }

    /** Sets the key, which is encoded like a {@link #value} but with the subject TOPIC-key. */
    public NewRecord key(Object key) {
        return with(formatData("key", key));
    }

    /**
     * Sets the value. A {@code byte[]} is stored unchanged. A string, number, boolean, map or list is encoded with the latest schema
     * of the subject TOPIC-value, for which a string may hold JSON. If that subject does not exist, a string is stored as text, and
     * the other types as JSON.
     *
     * @throws IllegalArgumentException for any other type
     */
    public NewRecord value(Object value) {
        return with(formatData("value", value));
    }

    /** Adds a header with text in UTF-8. */
    public NewRecord header(String name, String value) {
        return withHeader(name, value);
    }

    /** Adds a header. */
    public NewRecord header(String name, byte[] value) {
        return withHeader(name, value);
    }

    /** Selects the partition. The default is the partition that Kafka's producer chooses for the key, or 0 without a key. */
    public NewRecord partition(int partition) {
        return with(Map.of("partition", partition));
    }

    /** Sets the timestamp. The default is the current time. */
    public NewRecord timestamp(Instant timestamp) {
        return with(Map.of("timestamp", timestamp.toEpochMilli()));
    }

    private NewRecord withHeader(String name, Object value) {
        Map<String, Object> header = formatData("value", value);
        header.put("key", name);
        var headers = new ArrayList<Object>((List<?>) fields.get("headers"));
        headers.add(header);
        return with(Map.of("headers", headers));
    }

    private NewRecord with(Map<String, ?> changes) {
        var copy = new HashMap<>(fields);
        copy.putAll(changes);
        return new NewRecord(copy);
    }

    // The result has both fields, so that it replaces an earlier value of either kind.
    private static Map<String, Object> formatData(String name, Object data) {
        boolean isBytes = data instanceof byte[];
        var formatted = new HashMap<String, Object>();
        formatted.put(name, isBytes ? null : data);
        formatted.put(name + "_base64", isBytes ? Base64.getEncoder().encodeToString((byte[]) data) : null);
        try {
            JsonWriter.string(formatted);
        } catch (JsonWriterException e) {
            throw new IllegalArgumentException("cannot convert the " + name + " to JSON (" + e.getMessage()
                    + "): pass a string, number, boolean, map or list, or serialize it to a byte[]", e);
        }
        return formatted;
    }
}
