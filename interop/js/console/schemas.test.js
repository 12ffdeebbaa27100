// Tests the schema pages against the broker of TestWebConsoleSchemas. The command line is the oracle.
const assert = require("node:assert/strict");
const { test } = require("node:test");
const { Tab, jocko, shell } = require("./browser");

const { CONSOLE_URL: url, READ_ONLY_URL, HOSTILE } = process.env;
const order = (...fields) =>
  JSON.stringify({ type: "record", name: "Order", doc: HOSTILE, fields: [{ name: "id", type: "long" }, ...fields] });

test("a subject from its registration to its deletion", async (t) => {
  await shell("jocko topic create orders --partitions 1");
  const tab = await Tab.open(t, url);
  await tab.go("topics/orders/schemas");
  await tab.see("This topic has no subjects");
  await tab.click("Register schema");
  await tab.fill({ Schema: order() });
  await tab.click("Register schema");
  await tab.see("The schema is version 1");
  await tab.click("Close");
  await tab.click("orders-value");
  await tab.see("backward (global)", '"name": "Order"');

  await tab.click("New version");
  await tab.fill({ Schema: order({ name: "note", type: "string" }) });
  await tab.click("Check compatibility");
  await tab.see("The schema is not compatible", /note: /);
  await tab.check("schema-check");
  await tab.fill({ Schema: order({ name: "note", type: "string", default: "-" }) });
  await tab.click("Register schema");
  await tab.see("The schema is version 2");
  await tab.click("Close");
  await tab.page.locator("pre", { hasText: "note" }).waitFor();
  await tab.fill({ "Changes since": "Version 1" });
  await tab.see(/^\+ +"name": "note",$/);
  await tab.check("schema-diff");
  await tab.runCommands();

  await tab.click("Set compatibility");
  await tab.fill({ Level: "full" });
  await tab.click("Set compatibility");
  await tab.page.locator("dd", { hasText: /^full$/ }).waitFor();
  assert.equal((await jocko("schema config orders-value"))[0].value, "FULL");

  await tab.go("topics/orders");
  await tab.click("Produce");
  await tab.fill({ Value: '{"id": "x"}' });
  await tab.click("Produce record");
  await tab.see("field id: want long");
  await tab.fill({ Value: '{"id":\n 9007199254740993}' });
  await tab.check("produce-with-schema");
  await tab.runCommands();
  await tab.click("Produce record");
  await tab.see("at offset 1");
  const value = '{"id":9007199254740993,"note":"-"}';
  assert.equal(await shell("jocko consume orders --exit"), `${value}\n${value}\n`);
  await tab.click("Close");
  await tab.see(value);
  await tab.click("Open offset 1 of partition 0");
  await tab.check("record-with-schema");
  await tab.click("schema 2");
  await tab.page.waitForURL(/schemas\/orders-value\?version=2$/);

  const reader = await Tab.open(t, READ_ONLY_URL);
  await reader.go("schemas");
  await reader.seeRows("Subjects", [0, 1, 2, 3], [["orders-value", "Avro", "2", "full"]]);
  await reader.check("schemas");
  await reader.click("orders-value");
  await reader.see("Schema ID");
  assert.equal(await reader.page.getByRole("button", { name: /New version|Delete/ }).count(), 0);

  await tab.go("schemas/orders-value");
  await tab.click("Delete");
  await tab.click("Delete schema");
  await tab.page.locator("pre", { hasNotText: "note" }).waitFor();
  assert.deepEqual((await jocko("schema list"))[0].versions, [1]);
  await tab.click("Delete");
  await tab.fill({ Versions: "All versions", "Delete permanently": true, "Type orders-value to confirm": "orders-value" });
  await tab.click("Delete schema");
  await tab.see("No subjects yet");
  assert.deepEqual(await jocko("schema list --deleted"), []);
});

test("the produce form never falls back to text", async (t) => {
  await shell("jocko topic create users --partitions 1 --config cleanup.policy=compact");
  const tab = await Tab.open(t, url);
  for (const data of [
    { subject: "users-key", type: "json", schema: '{"type":"integer","minimum":1}' },
    { subject: "users-value", type: "protobuf", schema: 'syntax = "proto3"; message User { string name = 1; }' },
  ]) {
    assert.ok((await tab.page.request.post(url + "api/schemas/register", { data })).ok());
  }
  const isBlocked = () => tab.scope.getByRole("button", { name: "Produce record" }).isDisabled();
  async function submit() {
    await tab.click("Produce record");
    await tab.see("Written to");
    await tab.click("Close");
  }

  let hold;
  const lookup = new Promise((resolve) => (hold = resolve));
  await tab.page.route("**/api/schemas/of-topic*", hold);
  await tab.go("topics/users");
  await tab.click("Produce");
  await tab.fill({ Key: "7", Value: '{"name": "Ada"}' });
  assert.ok(await isBlocked());
  await (await lookup).abort();
  await tab.see("This topic may have a schema");
  assert.ok(await isBlocked());
  await tab.check("produce-lookup-failed");
  await tab.page.unrouteAll();
  await tab.click("Retry");
  await submit();

  await tab.click("Produce");
  await tab.click("Use a sample key");
  await tab.see('"key":1');
  await tab.click("Use a sample value");
  await tab.see('"name": "text"');
  await tab.check("produce-sample");
  await submit();

  await tab.click("Produce");
  await tab.fill({ Key: "2", "Value encoding": "Text" });
  await tab.see("This topic has the schema users-value", "--value-format none");
  await tab.fill({ "Value encoding": "Null" });
  await submit();

  await tab.click("Open offset 0 of partition 0");
  await tab.click("Send again");
  await submit();
  const read = await tab.page.request.post(url + "api/records/read", { data: { topic: "users", from: "oldest" } });
  const describe = (payload) => payload && `${payload.format} ${payload.text}`;
  const ada = ["json-schema 7", 'protobuf {"name":"Ada"}'];
  assert.deepEqual(
    (await read.json()).records.map((r) => [describe(r.key), describe(r.value)]),
    [ada, ["json-schema 1", 'protobuf {"name":"text"}'], ["json-schema 2", null], ada],
  );

  await tab.go("topics");
  await tab.seeRows("Topics", [0, 4, 5], [["orders", "delete", "2"], ["users", "compact", "≤ 4"]]);
  assert.deepEqual(await tab.check("topics-with-registry"), []);
  await tab.fill({ "Show internal topics": true });
  await tab.see("_schemas");
});
