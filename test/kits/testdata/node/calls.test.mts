import { readFileSync } from "node:fs";
import { type Cluster, JockoError, start } from "@jocko/test";
import { test } from "@jocko/test/vitest";
import { Kafka, type KafkaConfig } from "kafkajs";
import { expect, vi } from "vitest";

function client(jocko: Cluster, config?: Partial<KafkaConfig>) {
  return new Kafka({ brokers: jocko.brokers, clientId: "shop", ...config });
}

async function produce(jocko: Cluster, config?: Partial<KafkaConfig>) {
  const producer = client(jocko, config).producer();
  await producer.connect();
  await producer.send({ topic: "orders", messages: [{ value: "tea" }] }).finally(() => producer.disconnect());
}

test("brokers", async () => {
  await using jocko = await start({ nodes: 3 });
  await jocko.createTopic("orders", { partitions: 2, replicas: 3, configs: { "min.insync.replicas": 2 } });
  const broker = await jocko.leader("orders", 1);
  expect(await jocko.moveLeader("orders", 1)).not.toBe(broker);
  for (const [fail, recover] of [
    [broker.kill, broker.start],
    [broker.pause, broker.resume],
    [broker.isolate, broker.rejoin],
  ]) {
    expect(await jocko.moveLeader("orders", 1, { broker })).toBe(broker);
    await fail();
    expect(await jocko.leader("orders", 1)).not.toBe(broker);
    await recover();
  }
  await broker.restart();
  await broker.stop();
  await broker.loseDisk();
  await broker.start();
  await produce(jocko);
});

test("records", async ({ jocko }) => {
  await jocko.createTopic("orders", { partitions: 2 });
  const binary = Buffer.from([0xff]);
  const headers = { trace: "thé", raw: binary, none: null };
  const stored = await jocko.produce("orders", { key: binary, value: { id: 1 }, headers, partition: 1, timestamp: 5 });
  expect(stored).toMatchObject({ partition: 1, offset: 0, timestamp: 5, key: binary, value: '{"id":1}', headers });
  expect(await jocko.records("orders")).toEqual([stored]);

  const waiting = jocko.records("orders", 3);
  await jocko.produce("orders", "");
  await jocko.produce("orders", {});
  expect((await waiting).map((record) => record.value)).toEqual(['{"id":1}', "", null]);
  await expect(jocko.records("orders", { count: 4, timeoutMs: 100 })).rejects.toThrow("3 of 4 records");
  // @ts-expect-error
  await expect(jocko.produce("orders", { id: 1 })).rejects.toThrow("no field id");

  const several = await jocko.produceAll("invoices", ["tea", { key: "alice", value: { id: 2 } }]);
  expect(several).toMatchObject([{ offset: 0, value: "tea" }, { offset: 1, key: "alice", value: '{"id":2}' }]);

  await jocko.deleteTopic("orders");
  await expect(jocko.records("orders")).rejects.toThrow("does not exist");
});

test("records with a schema", async ({ jocko }) => {
  const schema = { type: "record", name: "Order", fields: [{ name: "id", type: "long" }] };
  await jocko.apply({ schemas: [{ subject: "orders-value", type: "avro", schema }] });
  await jocko.produce("orders", { value: { id: 1 } });
  const [order] = await jocko.records<{ id: number }>("orders");
  expect(order).toMatchObject({ value: { id: 1 }, valueSchemaId: 1, valueBytes: Buffer.from([0, 0, 0, 0, 1, 2]) });

  const id = 2n ** 53n + 1n;
  const hasBigIntSupport = "rawJSON" in JSON;
  const large = await jocko.produce("orders", { value: hasBigIntSupport ? { id } : `{"id": ${id}}` });
  expect(large.value.id).toBe(hasBigIntSupport ? id : Number(id));
});

test("reset", async () => {
  await using jocko = await start({ topics: ["orders"] });
  await jocko.produce("orders", "tea");
  await jocko.createTopic("refunds");
  await jocko.reset();
  expect(await jocko.records("orders")).toEqual([]);
  await expect(jocko.records("refunds")).rejects.toThrow("does not exist");
  await jocko.createTopic("refunds");
  await jocko.setBaseline();
  await jocko.reset();
  expect(await jocko.records("refunds")).toEqual([]);
});

test("console", async ({ jocko }) => {
  const response = await fetch(jocko.consoleUrl);
  expect(await response.text()).toContain("<title>");
});

test("group", async ({ jocko, onTestFinished }) => {
  await produce(jocko);
  const consumer = client(jocko).consumer({ groupId: "billing", maxWaitTimeInMs: 100 });
  onTestFinished(() => consumer.disconnect());
  await consumer.subscribe({ topic: "orders", fromBeginning: true });
  await consumer.run({ autoCommit: false, eachMessage: async () => {} });
  await jocko.waitForGroup("billing", { members: 1 });
  await expect(jocko.waitForZeroLag("billing", { timeoutMs: 200 })).rejects.toThrow("billing");
  await consumer.commitOffsets([{ topic: "orders", partition: 0, offset: "1" }]);
  await jocko.waitForZeroLag("billing", { topics: ["orders"] });
});

test("faults", async ({ jocko }) => {
  const match = { api: "Produce", topic: "orders", partition: 0, clientId: "shop" } as const;
  const fault = await jocko.addFault({ ...match, count: -1, error: "INVALID_RECORD" });
  await expect(produce(jocko)).rejects.toMatchObject({ type: "INVALID_RECORD" });
  expect(await fault.waitForHits(1)).toBe(1);
  await fault.remove();
  await jocko.addFault({ ...match, delayMs: 300 });
  const began = performance.now();
  await produce(jocko);
  expect(performance.now() - began).toBeGreaterThan(300);
  expect(await fault.hits()).toBe(1);
});

test("config and registry", async () => {
  await using jocko = await start({ config: { "num.partitions": 2 }, topics: ["orders"] });
  expect(await jocko.leader("orders", 1)).toBe(jocko.broker(1));
  await jocko.apply({ schemas: [{ subject: "thé🍵", type: "avro", schema: '"string"' }] });
  const response = await fetch(`${jocko.schemaRegistryUrl}/subjects`);
  expect(await response.json()).toEqual(["thé🍵"]);
});

test("security", async () => {
  await using jocko = await start({ tls: true, users: { alice: "a:b,c d" } });
  await jocko.apply("users: [{name: bob, password: secret}]");
  const ssl = { ca: readFileSync(jocko.caFile!) };
  await produce(jocko, { ssl, sasl: { mechanism: "plain", username: "alice", password: "a:b,c d" } });
  await produce(jocko, { ssl, sasl: { mechanism: "scram-sha-256", username: "bob", password: "secret" } });
});

test("fixed port with fake timers", async ({ jocko, onTestFinished }) => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const port = Number(jocko.bootstrapServers.split(":")[1]);
  await expect(start({ port })).rejects.toThrow(String(port));
  await jocko.stop();
  await expect(jocko.createTopic("late")).rejects.toThrow("stopped");
  await using next = await start({ port, topics: [{ name: "orders", partitions: 2 }] });
  expect(next.bootstrapServers).toBe(jocko.bootstrapServers);
  expect(next.log).toContain("orders");
});

test("death just before stop", async () => {
  const jocko = await start();
  process.kill(jocko.pid, "SIGKILL");
  await expect(jocko.stop()).rejects.toThrow(/jocko (was killed|exited)/);
});

test("invalid input", async ({ jocko }) => {
  await expect(start({ config: { "num.partitons": 2 } })).rejects.toThrow(/^jocko exited.*num.partitons/);
  // @ts-expect-error
  await expect(start({ brokers: 3 })).rejects.toThrow("unknown option brokers");
  // @ts-expect-error
  await expect(jocko.createTopic("orders", 3)).rejects.toThrow("object");
  // @ts-expect-error
  await expect(jocko.addFault({ api: "Produce", delayMs: 1, times: 2 })).rejects.toThrow("times");
  expect(() => jocko.broker(0)).toThrow(JockoError);
});

test("missing binary", async ({ onTestFinished }) => {
  const arch = vi.spyOn(process, "arch", "get").mockReturnValue("s390x");
  await expect(start()).rejects.toThrow(`no binary for ${process.platform}-s390x`);
  arch.mockRestore();
  vi.stubEnv("JOCKO_BINARY", "/no/such/jocko");
  onTestFinished(() => void vi.unstubAllEnvs());
  await expect(start()).rejects.toThrow("/no/such/jocko");
});
