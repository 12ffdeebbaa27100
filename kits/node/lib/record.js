"use strict";
// Converts records from and to the JSON of the control API.

function formatData(name, data) {
  if (!ArrayBuffer.isView(data)) return { [name]: data };
  return { [`${name}_base64`]: Buffer.from(data.buffer, data.byteOffset, data.byteLength).toString("base64") };
}

function parseRecord(fields) {
  return {
    topic: fields.topic,
    partition: fields.partition,
    offset: fields.offset,
    timestamp: fields.timestamp,
    key: parseData("key", fields),
    value: parseData("value", fields),
    headers: Object.fromEntries(fields.headers.map((header) => [header.key, parseData("value", header)])),
    keyBytes: parseBytes("key", fields),
    valueBytes: parseBytes("value", fields),
    keySchemaId: fields.key_schema_id,
    valueSchemaId: fields.value_schema_id,
  };
}

function parseData(name, fields) {
  if (`${name}_schema_id` in fields) return JSON.parse(fields[name], parseBigInt);
  return fields[name] ?? parseBytes(name, fields);
}

function parseBytes(name, fields) {
  const encoded = fields[`${name}_base64`];
  return encoded === null ? null : Buffer.from(encoded, "base64");
}

/** Keeps JSON.parse from rounding a large integer. Node.js 20 passes no context, so it does round. */
function parseBigInt(_key, value, context) {
  const isRounded = typeof value === "number" && !Number.isSafeInteger(value) && /^-?\d+$/.test(context?.source);
  return isRounded ? BigInt(context.source) : value;
}

module.exports = { formatData, parseRecord };
