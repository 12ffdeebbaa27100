// A smoke test of `jocko console` against Apache Kafka, which TestWebConsoleAgainstKafka starts.
const { test } = require("node:test");
const { Tab } = require("./browser");

test("Apache Kafka", async (t) => {
  const tab = await Tab.open(t, process.env.CONSOLE_URL);
  await tab.see("Healthy", "1 of 1", "Passed: ", "leader", "No replicas are moving");
  await tab.click("Topics");
  await tab.click("Create topic");
  await tab.fill({ Name: "smoke" });
  await tab.click("Create topic");
  await tab.click("smoke");
  await tab.click("Produce");
  await tab.fill({ Value: "hello" });
  await tab.click("Produce record");
  await tab.see("Written to partition 0 at offset 0");
  await tab.click("Close");
  await tab.seeRows("Records", [4], [["hello"]]);
  await tab.go("groups/billing");
  await tab.click("Reset offsets");
  await tab.seeRows("Preview", [0, 1, 2], [["numbers-0", "20", "0"]]);
  await tab.click("Reset offsets");
  await tab.seeRows("Offsets", [4], [["120"]]);
  for (const [view, text] of [
    ["topics/smoke/configs", "cleanup.policy"], ["groups", "billing"], ["disks", "Other files"], ["transactions", "No transactions yet"],
    ["backup", "This cluster has no online backup"],
    ["security/users", "No users to show"], ["security/acls", "Authorization is not enabled"], ["security/quotas", "No quotas to show"],
  ]) {
    await tab.go(view);
    await tab.see(text);
  }
});
