// Tests the pages of clients and connectors against the cluster of TestOperatingASecuredCluster.
const assert = require("node:assert/strict");
const { test } = require("node:test");
const { Tab } = require("./browser");

const url = process.env.CONSOLE_URL;

test("clients are listed, filtered and named before a deletion", async (t) => {
  const tab = await Tab.open(t, url, "admin");
  await tab.click("Clients");
  await tab.see("checkout", "<b>invoicer</b>", /^librdkafka /, /^apache-kafka-java /);
  assert.deepEqual(await tab.check("clients"), []);
  await tab.click("billing");
  await tab.seeRows("Clients", [1, 2], [["billing127.0.0.1", "reads invoices"]]);
  await tab.click("Show all users");
  await tab.fill({ "Search clients": "CHECKOUT" });
  await tab.seeRows("Clients", [1, 2], [["shop127.0.0.1", "writes orders"]]);

  await tab.go("topics/invoices/clients");
  await tab.seeRows("Clients", [1], [["billing127.0.0.1"]]);
  await tab.click("Delete");
  await tab.see('Client "<b>invoicer</b>" of user "billing"');
  await tab.check("delete-used-topic");
});

test("the overview shows lockouts and failed tasks", async (t) => {
  const tab = await Tab.open(t, url, "admin");
  await tab.see(/user "reader" at .* has failed to log in/, /user "shop" at .* was denied/, "Kafka Connect has 1 connector with a failure");
  await tab.click("Connectors");
  await tab.seeRows("Connectors", [0, 1, 2, 4], [["export", "Failed", "0 of 1", "workers-state"]]);
  await tab.see("Task 0 of export", "Tolerance exceeded");
  await tab.page.locator("summary").click();
  await tab.see("at org.apache.kafka.connect.runtime.WorkerSinkTask");
  assert.deepEqual(await tab.check("connectors"), []);
});

test("a user who may describe one topic sees only its clients", async (t) => {
  const tab = await Tab.open(t, url, "reader");
  await tab.click("Clients");
  await tab.see("Without DESCRIBE on the cluster", "checkout");
  assert.doesNotMatch((await tab.rows("Clients")).join(), /invoice|workers/);
  await tab.click("Connectors");
  await tab.see("No connectors found");
});
