// Tests the mirror page against the two clusters of TestWebConsoleMirrors.
const assert = require("node:assert/strict");
const { test } = require("node:test");
const { Tab, jocko, shell } = require("./browser");

test("a mirror from its creation to its promotion", async (t) => {
  const tab = await Tab.open(t, process.env.CONSOLE_URL);
  await tab.go("mirrors");
  await tab.see("No mirrors");
  assert.equal(await tab.page.getByRole("link", { name: "Mirrors" }).count(), 0);

  await jocko("mirror create legacy --from $SOURCE");
  await tab.go("topics/numbers");
  await tab.see("is read-only until it is promoted");
  await tab.click("Mirrors");
  await tab.seeRows("Topics of legacy", [0, 1, 3], [["numbers", "mirroring", "0"]]);
  await tab.see("100%");

  await shell("jocko topic delete numbers --bootstrap $SOURCE");
  await tab.see("degraded", "the source no longer has the topic");
  assert.deepEqual(await tab.check("mirrors"), []);

  await jocko("mirror promote legacy --force --yes");
  await tab.seeRows("Topics of legacy", [0, 1], [["numbers", "promoted"]]);
});
