// Tests the data pages while a registry hangs or brokers are down, in the cluster of TestWebConsoleFailures.
const assert = require("node:assert/strict");
const { test } = require("node:test");
const { Tab, eventually, shell } = require("./browser");

const { CONSOLE_URL: url, HANGING_REGISTRY_URL } = process.env;
const [first, second, victim] = JSON.parse(process.env.BROKERS);
const isDisabled = (tab, name) => tab.scope.getByRole("button", { name, exact: true }).isDisabled();

/** Waits for an error, and checks that it is not a library's raw text. */
async function seeError(t, tab, pattern) {
  const alert = tab.scope.getByRole("alert").filter({ hasText: pattern }).first();
  const text = await alert.textContent();
  t.diagnostic(text);
  assert.doesNotMatch(text, /context deadline|Client\.Timeout|dial tcp|`/);
}

test("an external registry hangs", async (t) => {
  const tab = await Tab.open(t, HANGING_REGISTRY_URL);
  await tab.go("topics/encoded/records?from=oldest");
  await tab.seeRows("Records", [3], Array(20).fill(["key"]));
  await tab.click("Open offset 0 of partition 0");
  await tab.see("00 00 00 00 01 02", "Cannot decode it");
  t.diagnostic(await tab.scope.getByText("Cannot decode it").textContent());
  await tab.click("Close");
  await tab.fill({ Search: "absent" });
  await tab.click("Read");
  await tab.see(/records? could not be decoded/);

  await tab.click("Produce");
  await tab.see("This topic may have a schema, but the check failed");
  assert.ok(await isDisabled(tab, "Produce record"));
  await tab.fill({ "Value encoding": "JSON, with a schema", Value: "1" });
  await tab.click("Produce record");
  await seeError(t, tab, /registry/);
  await tab.fill({ "Value encoding": "Text" });
  await tab.click("Produce record");
  await tab.see("Written to partition 0 at offset 20");

  await tab.go("schemas");
  await seeError(t, tab, /registry/);
  await tab.click("Groups");
  await tab.seeRows("Groups", [0, 5], [["billing", "100"]]);
});

test("a broker is down", async (t) => {
  await shell(`jocko topic create split --assign ${first.ID}:${victim.ID} && for p in 0 1; do seq 10 | jocko produce split -p $p; done`);
  await shell("jocko group reset-offsets splitter --topic split --to-offset 4 --execute");
  const tab = await Tab.open(t, url);
  process.kill(victim.PID, "SIGKILL");
  await tab.see("Fenced");
  await tab.go("topics/split");
  await tab.see("Partition 1 is unavailable (no leader)", "1 partition offline");
  await eventually(async () => assert.equal((await tab.rows("Records")).length, 10));
  await tab.download("Download");
  await tab.see("The file is incomplete");

  await tab.click("Trim");
  await tab.fill({ "Delete records before": "The end", "Type split to confirm": "split" });
  await seeError(t, tab, /split-1/);
  assert.ok(await isDisabled(tab, "Trim records"));
  await tab.fill({ Partition: "0", "Delete records before": "An offset", Offset: "2" });
  await tab.see("This deletes 2 offsets from 1 partition.");
  await tab.click("Trim records");
  await tab.page.locator("dialog").waitFor({ state: "detached" });

  await tab.click("Produce");
  await tab.fill({ Value: "lost", Partition: "1" });
  await tab.click("Produce record");
  await seeError(t, tab, /./);

  await tab.go("groups/splitter");
  await tab.seeRows("Offsets", [2, 4], [["4", "6"], ["4", "–"]]);
  await tab.see("≥ 6");
  await tab.click("Reset offsets");
  await seeError(t, tab, /split-1/);
  assert.ok(await isDisabled(tab, "Reset offsets"));
  await tab.check("reset-broker-down");
});

test("all brokers are down", async (t) => {
  const tab = await Tab.open(t, url);
  await tab.go("topics");
  await tab.see("numbers");
  for (const broker of [first, second]) process.kill(broker.PID, "SIGKILL");
  await tab.see("Showing earlier data");
  for (const view of ["topics/numbers", "groups"]) {
    await tab.go(view);
    await seeError(t, tab, /./);
  }
});
