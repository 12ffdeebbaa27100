// Tests the backup's card against the broker of TestWebConsoleBackup.
const assert = require("node:assert/strict");
const { test } = require("node:test");
const { Tab, jocko, shell } = require("./browser");

test("a deletion, and a restore that fails", async (t) => {
  await jocko("backup checkpoint");
  const tab = await Tab.open(t, process.env.CONSOLE_URL);
  await tab.go("topics/numbers");
  await tab.click("Delete");
  await tab.see("jocko backup restore --topic numbers");
  await tab.page.keyboard.press("Escape");

  await tab.go("");
  await shell('jocko topic delete numbers && rm -r "${BUCKET:?}/records"');
  await jocko("backup restore --topic numbers --detach");
  await tab.seeRows("Restores", [0, 1, 2], [["numbers", "failed", "0 of 120"]]);
  await tab.see("Requests per month", "is missing");
  assert.deepEqual(await tab.check("backup"), []);
});
