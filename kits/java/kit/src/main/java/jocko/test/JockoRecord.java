package jocko.test;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.grack.nanojson.JsonObject;
import com.grack.nanojson.JsonParser;
import com.grack.nanojson.JsonParserException;
import java.time.Instant;
import java.util.Base64;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.OptionalInt;

/** An immutable record of a topic, as {@link JockoCluster#records} returns it. */
public final class JockoRecord {
    private final JsonObject fields;

    JockoRecord(JsonObject fields) {
        this.fields = fields;
    }

    /** Returns the topic. */
    public String topic() {
        return fields.getString("topic");
    }

    /** Returns the partition. */
    public int partition() {
        return fields.getInt("partition");
    }

    /** Returns the offset. */
    public long offset() {
        return fields.getLong("offset");
    }

    /** Returns the timestamp. */
    public Instant timestamp() {
        return Instant.ofEpochMilli(fields.getLong("timestamp"));
    }

    /** Returns the key, decoded like the {@link #value}. */
    public String key() {
        return parseText(fields, "key");
    }

    /** Returns the value as compact JSON if it has a registered schema, and otherwise as text in UTF-8. A tombstone has null. */
    public String value() {
        return parseText(fields, "value");
    }

    /**
     * Returns the fields of a value that is a JSON object or has a registered schema. An integer becomes an {@code Integer} if it
     * fits, and otherwise a {@code Long}. It throws {@link JockoException} if the value is not an object.
     */
    public Map<String, Object> valueAsMap() {
        try {
            return JsonParser.object().from(String.valueOf(value()));
        } catch (JsonParserException e) {
            throw new JockoException("the value of " + this + " is not a JSON object", e);
        }
    }

    /** Returns the key as it is stored, or null. */
    public byte[] keyBytes() {
        return parseBytes(fields, "key");
    }

    /** Returns the value as it is stored, or null. */
    public byte[] valueBytes() {
        return parseBytes(fields, "value");
    }

    /** Returns the ID of the schema with which the key was decoded. */
    public OptionalInt keySchemaId() {
        return findInt("key_schema_id");
    }

    /** Returns the ID of the schema with which the value was decoded. */
    public OptionalInt valueSchemaId() {
        return findInt("value_schema_id");
    }

    /** Returns the last value of each header, as text in UTF-8. */
    public Map<String, String> headers() {
        var headers = new LinkedHashMap<String, String>();
        listHeaders().forEach((name, header) -> headers.put(name, parseText(header, "value")));
        return headers;
    }

    /** Returns the last value of a header as it is stored, or null. */
    public byte[] headerBytes(String name) {
        JsonObject header = listHeaders().get(name);
        return header == null ? null : parseBytes(header, "value");
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof JockoRecord && fields.equals(((JockoRecord) other).fields);
    }

    @Override
    public int hashCode() {
        return fields.hashCode();
    }

    @Override
    public String toString() {
        return topic() + "-" + partition() + "@" + offset() + " (key " + key() + ", value " + value() + ")";
    }

    private Map<String, JsonObject> listHeaders() {
        var headers = new LinkedHashMap<String, JsonObject>();
        for (Object header : fields.getArray("headers")) {
            headers.put(((JsonObject) header).getString("key"), (JsonObject) header);
        }
        return headers;
    }

    private OptionalInt findInt(String name) {
        return fields.has(name) ? OptionalInt.of(fields.getInt(name)) : OptionalInt.empty();
    }

    private static String parseText(JsonObject object, String name) {
        if (object.isString(name)) {
            return object.getString(name);
        }
        byte[] stored = parseBytes(object, name);
        return stored == null ? null : new String(stored, UTF_8);
    }

    private static byte[] parseBytes(JsonObject object, String name) {
        String encoded = object.getString(name + "_base64");
        return encoded == null ? null : Base64.getDecoder().decode(encoded);
    }
}
