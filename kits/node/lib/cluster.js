"use strict";
// index.d.ts documents this API.
const { JockoError } = require("./binary.js");
const { Process } = require("./process.js");
const { formatData, parseRecord } = require("./record.js");

/** If the optional signal aborts before the brokers are ready, this ends their process and rejects. */
async function startCluster(options, signal) {
  const { nodes = 1, port, config = {}, users = {}, tls = false, topics = [], ...unknown } = requireObject(options);
  if (Object.keys(unknown).length > 0) throw new TypeError(`unknown option ${Object.keys(unknown).join(", ")}`);
  if (!Array.isArray(topics)) throw new TypeError("topics must be an array");
  const flags = [`--nodes=${nodes}`, `--tls=${tls}`];
  if (port !== undefined) flags.push(`--port=${port}`);
  for (const [key, value] of Object.entries(requireObject(config))) flags.push(`--override=${key}=${value}`);
  for (const [name, password] of Object.entries(requireObject(users))) flags.push(`--user=${name}:${password}`);
  const process = new Process();
  await process.start(flags, signal);
  const cluster = new Cluster(process);
  try {
    if (topics.length > 0) {
      await cluster.apply({ topics: topics.map((topic) => (typeof topic === "string" ? { name: topic } : topic)) });
      await cluster.setBaseline();
    }
  } catch (error) {
    await cluster.stop();
    throw error;
  }
  return cluster;
}

/** Returns the fields of a new record in the control API. */
function formatRecord(topic, record) {
  const isValue = typeof record === "string" || ArrayBuffer.isView(record);
  const { key, value, headers = {}, partition, timestamp, ...unknown } = isValue ? { value: record } : requireObject(record);
  if (Object.keys(unknown).length > 0) {
    throw new TypeError(`a record has no field ${Object.keys(unknown).join(", ")}: pass the data as { value: ... }`);
  }
  return {
    topic,
    partition,
    timestamp,
    ...formatData("key", key),
    ...formatData("value", value),
    headers: Object.entries(requireObject(headers)).map(([name, data]) => ({ key: name, ...formatData("value", data) })),
  };
}

class Cluster {
  #process;
  #brokers;

  constructor(process) {
    this.#process = process;
    this.bootstrapServers = process.info.bootstrap_servers;
    this.schemaRegistryUrl = process.info.schema_registry_url ?? "";
    this.consoleUrl = process.info.console_url ?? "";
    this.caFile = process.info.ca_file;
    this.#brokers = process.info.brokers.map((broker) => createBroker(process, broker));
    this.pid = process.child.pid;
    this.signal = process.death.signal;
  }

  // Each caller gets its own array, which a Kafka client may change.
  get brokers() {
    return this.#brokers.map((broker) => broker.address);
  }

  get log() {
    return this.#process.log;
  }

  stop() {
    return this.#process.stop();
  }

  // Jest's sandbox may lack the symbol, and compilers then fall back to the registered one.
  [Symbol.asyncDispose ?? Symbol.for("Symbol.asyncDispose")]() {
    return this.stop();
  }

  async apply(document) {
    await this.#process.call("POST", "/apply", document);
  }

  async createTopic(name, options) {
    await this.apply({ topics: [{ name, ...toFields(options) }] });
  }

  async deleteTopic(name) {
    await this.#process.call("POST", "/delete-topic", { topic: name });
  }

  async produce(topic, record, options) {
    return parseRecord(await this.#process.call("POST", "/produce", { ...formatRecord(topic, record), ...toFields(options) }));
  }

  async produceAll(topic, records, options) {
    if (!Array.isArray(records)) throw new TypeError("records must be an array");
    const body = { records: records.map((record) => formatRecord(topic, record)), ...toFields(options) };
    return (await this.#process.call("POST", "/produce-all", body)).records.map(parseRecord);
  }

  async records(topic, options) {
    const fields = typeof options === "number" ? { count: options } : toFields(options);
    const { records } = await this.#process.call("POST", "/records", { topic, ...fields });
    return records.map(parseRecord);
  }

  async reset(options) {
    await this.#process.call("POST", "/reset", toFields(options));
  }

  async setBaseline() {
    await this.#process.call("POST", "/baseline");
  }

  broker(id) {
    const broker = this.#brokers.find((candidate) => candidate.id === id);
    if (!broker)
      throw new JockoError(`there is no broker ${JSON.stringify(id)}: the IDs are 1 to ${this.#brokers.length}`);
    return broker;
  }

  async leader(topic, partition, options) {
    const state = await this.#process.call("POST", "/wait/leader", { topic, partition, ...toFields(options) });
    return this.broker(state.leader);
  }

  async moveLeader(topic, partition, options) {
    const broker = options?.broker?.id ?? options?.broker;
    const state = await this.#process.call("POST", "/move-leader", { topic, partition, ...toFields(options), broker });
    return this.broker(state.leader);
  }

  async waitForGroup(group, options) {
    await this.#process.call("POST", "/wait/group", { group, ...toFields(options) });
  }

  async waitForZeroLag(group, options) {
    await this.#process.call("POST", "/wait/lag", { group, ...toFields(options) });
  }

  async addFault(rule) {
    const { id } = await this.#process.call("POST", "/faults", toFields(rule));
    return createFault(this.#process, `/faults/${id}`);
  }
}

function createBroker(process, { id, address }) {
  const action = (name) => async () => {
    await process.call("POST", `/brokers/${id}/${name}`);
  };
  return {
    id,
    address,
    stop: action("stop"),
    kill: action("kill"),
    start: action("start"),
    restart: action("restart"),
    pause: action("pause"),
    resume: action("resume"),
    isolate: action("isolate"),
    rejoin: action("rejoin"),
    loseDisk: action("lose-disk"),
  };
}

function createFault(process, path) {
  return {
    async hits() {
      const state = await process.call("GET", path);
      return state.hits;
    },
    async waitForHits(hits, options) {
      const state = await process.call("POST", `${path}/wait`, { hits, ...toFields(options) });
      return state.hits;
    },
    async remove() {
      await process.call("DELETE", path);
    },
  };
}

/** Renames all options to snake case, so that the control API rejects the unknown ones. */
function toFields(options = {}) {
  const rename = (key) => key.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
  return Object.fromEntries(Object.entries(requireObject(options)).map(([key, value]) => [rename(key), value]));
}

/** Rejects a number or a Map, which would silently count as no options. */
function requireObject(value) {
  if (Object.prototype.toString.call(value) !== "[object Object]") {
    throw new TypeError(`expected a plain object, got ${value}`);
  }
  return value;
}

module.exports = { startCluster, Cluster };
