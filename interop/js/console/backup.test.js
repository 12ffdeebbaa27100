// Tests the Backup page against the broker of TestWebConsoleBackup. The tests depend on their order.
const assert = require("node:assert/strict");
const { spawn } = require("node:child_process");
const { test } = require("node:test");
const { Tab, eventually, jocko, shell } = require("./browser");

const url = process.env.CONSOLE_URL;

async function deleteTopic(tab, topic) {
  await tab.go("topics/" + topic);
  await tab.click("Delete");
  await tab.see("jocko backup restore --topic " + topic);
  await tab.fill({ [`Type ${topic} to confirm`]: topic });
  await tab.click("Delete topic");
}

function isDisabled(tab, button) {
  return tab.scope.getByRole("button", { name: button, exact: true }).isDisabled();
}

test("a deleted topic comes back with its records", async (t) => {
  const tab = await Tab.open(t, url);
  await tab.click("Backup");
  await tab.see("No deleted topics");
  await jocko("topic create orders --partitions 1");
  await shell("echo first | jocko produce orders && jocko backup checkpoint && echo second | jocko produce orders");
  await deleteTopic(tab, "orders");
  await tab.page.waitForURL(/#\/topics$/);
  await tab.click("Backup");
  await tab.seeRows("Deleted topics", [0, 2, 3], [["orders", "1", "2"]]);
  await tab.see("Requests per month", "its deletion", /^exact$/);
  assert.deepEqual(await tab.check("backup"), []);
  await tab.runCommands();

  await tab.click("Restore orders");
  await tab.seeRows("Plan", [0, 1, 3], [["orders", "planned", "2"]]);
  assert.deepEqual(await tab.check("backup-plan"), []);
  await tab.page.keyboard.press("Enter");
  await tab.see("The restore is complete", "Retention is now unlimited", "retention.ms=604800000");
  await tab.seeRows("Restores", [0, 1, 2], [["orders", "restored", "2 of 2"]]);
  assert.deepEqual(await tab.check("backup-restored"), []);
  await tab.click("Close");
  await tab.seeRows("Deleted topics", [0, 5], [["orders", "deleted, restored as orders"]]);

  await tab.go("backup"); // The notice about the retention stays until the topic has a limit.
  await tab.seeRows("Unlimited retention", [0], [["orders"]]);
  assert.deepEqual(await tab.check("backup-unlimited"), []);
  await tab.click("Restore orders");
  await tab.see("Retention is now unlimited");
  await shell((await tab.scope.locator(".command code", { hasText: "retention.ms=604800000" }).textContent()) + " --yes");
  await tab.click("Close");
  await tab.seeRows("Unlimited retention", [0], []);
  await tab.click("orders");
  await tab.seeRows("Records", [4], [["second"], ["first"]]);

  await tab.click("Backup");
  await tab.click("Restore orders");
  await tab.see("There is nothing to restore");
  assert.ok(await isDisabled(tab, "Restore"));
  await tab.page.keyboard.press("Escape");
  await tab.page.locator("button:focus", { hasText: "Restore orders" }).waitFor();
});

test("a producer has created the deleted topic again", async (t) => {
  const tab = await Tab.open(t, url);
  await jocko("topic create events --partitions 1");
  await shell("echo old | jocko produce events && jocko backup checkpoint");
  await deleteTopic(tab, "events");
  await tab.page.waitForURL(/#\/topics$/);
  await shell("jocko topic create events --partitions 1 && echo new | jocko produce events");

  await tab.go("backup?q=events");
  await tab.click("Restore events");
  await tab.see("The restore cannot begin", "Enter another name, or replace the existing topic");
  assert.match(await tab.scope.getByRole("alert").textContent(), /^(?!.*--).*“Restore as”/); // a field instead of a flag
  assert.ok(await isDisabled(tab, "Restore"));
  assert.deepEqual(await tab.check("backup-name-taken"), []);
  await tab.fill({ "Restore as": "events-before" });
  await tab.seeRows("Plan", [0, 1], [["events-before (from events)", "planned"]]);
  assert.ok(!(await isDisabled(tab, "Restore")));

  await tab.fill({ "Restore as": "", "Replace the existing topic": true });
  await tab.see("which has 1 offset", /\(1 offset, \d+ B on disk\)/, "someone has created the existing topic on purpose");
  assert.doesNotMatch((await tab.scope.locator(".notice").allTextContents()).join(), /--/);
  assert.ok(await isDisabled(tab, "Replace topic"));
  await tab.fill({ "Type events to confirm": "events" });
  assert.deepEqual(await tab.check("backup-replace"), []);
  await tab.click("Replace topic");
  await tab.see("The restore is complete");
  await tab.click("events");
  await tab.seeRows("Records", [4], [["old"]]);
  await tab.go("backup?q=events");
  await tab.seeRows("Deleted topics", [0, 5], [["events", "replaced"], ["events", "deleted, restored as events"]]);
});

test("a checkpoint", async (t) => {
  const consumer = spawn("jocko", ["consume", "orders", "--group", "shipping"], { stdio: "ignore" });
  t.after(() => consumer.kill());
  await eventually(async () => assert.match(await shell("jocko group describe shipping"), /^orders\s+0\s+2\s/m));
  const { checkpoint } = await jocko("backup checkpoint");
  await shell("echo mistake | jocko produce orders");

  const tab = await Tab.open(t, url);
  await tab.go("backup");
  await tab.click("Restore checkpoint " + checkpoint);
  await tab.see("There is nothing to restore");
  await tab.seeRows("Plan", [0, 1], [["events", "skipped"], ["numbers", "skipped"], ["orders", "skipped"]]);
  await tab.fill({ Topic: "orders", "Replace the existing topic": true });
  await tab.see("Stop these groups before the restore", "shipping");
  assert.deepEqual(await tab.check("backup-checkpoint"), []);
  await tab.fill({ "Restore as": "orders-before" });
  await tab.seeRows("Plan", [0, 1, 3], [["orders-before (from orders)", "planned", "2"]]);
  await tab.click("Restore");
  await tab.click("orders-before");
  await tab.seeRows("Records", [4], [["second"], ["first"]]);
});

test("all topics of a checkpoint, with a changelog of Kafka Streams", async (t) => {
  const changelog = "shipping-parcels-changelog";
  await shell(`jocko topic create ${changelog} --partitions 1 && echo parcel | jocko produce ${changelog}`);
  const { checkpoint } = await jocko("backup checkpoint");
  await jocko("topic delete " + changelog);

  const tab = await Tab.open(t, url);
  await tab.go("backup");
  await tab.click("Restore checkpoint " + checkpoint);
  await tab.see("Stop these Kafka Streams applications", /^shipping$/);
  await tab.click("State"); // Sorting the plan must not begin the restore.
  await eventually(async () => assert.deepEqual((await tab.rows("Plan"))[0].slice(0, 2), [changelog, "planned"]));
  assert.deepEqual(await tab.check("backup-all"), []);
  await tab.click("Restore");
  await tab.see("The restore is complete", "Delete the local state");
  await tab.seeRows("Restores", [0, 1, 2], [[changelog, "restored", "1 of 1"]]);
});

test("a second rollback to the same checkpoint", async (t) => {
  await shell("jocko topic create stock --partitions 1 && echo good | jocko produce stock");
  const { checkpoint } = await jocko("backup checkpoint");
  const tab = await Tab.open(t, url);
  const choose = async () => {
    await tab.go("backup");
    await tab.click("Restore checkpoint " + checkpoint);
    await tab.fill({ Topic: "stock", "Replace the existing topic": true, "Type stock to confirm": "stock" });
  };
  await shell("echo bad | jocko produce stock");
  await choose();
  await tab.see("(2 offsets");
  await tab.click("Replace topic");
  await tab.see("The restore is complete");

  await shell("printf 'worse\\nworst\\n' | jocko produce stock");
  await choose();
  await tab.see("an earlier restore has already returned the topic to this state", "(3 offsets");
  assert.deepEqual(await tab.check("backup-second-rollback"), []);
  const [request] = await Promise.all([tab.page.waitForRequest("**/api/backup/restore"), tab.click("Replace topic")]);
  await tab.see("The restore is complete");
  assert.equal(await shell("jocko consume stock --exit"), "good\n");

  await shell("echo kept | jocko produce stock");
  const repeated = await (await tab.post("backup/restore", request.postDataJSON())).json();
  assert.equal(repeated.topics[0].result, "unchanged");
  assert.equal(await shell("jocko consume stock --exit"), "good\nkept\n");

  await choose(); // Another topic takes the name after the preview.
  await tab.see("(2 offsets");
  await shell("jocko topic delete stock && jocko topic create stock --partitions 1 && echo other | jocko produce stock");
  await tab.click("Replace topic");
  await tab.see("the cluster has changed since the plan was made", "A topic named stock exists");
  assert.ok(await isDisabled(tab, "Restore"));
  assert.equal(await shell("jocko consume stock --exit"), "other\n");
});

test("a trim can be undone unless the backup excludes the topic", async (t) => {
  await shell("jocko topic create scratch --config backup.enable=false");
  const tab = await Tab.open(t, url);
  for (const action of ["Trim", "Delete"]) {
    await tab.go("topics/scratch");
    await tab.click(action);
    await tab.see("deleted permanently");
  }
  await tab.go("topics/stock");
  await tab.click("Trim");
  await tab.see("The next checkpoint of the backup saves these records");
  await tab.fill({ "Delete records before": "The end", "Type stock to confirm": "stock" });
  await tab.click("Trim records");
  await tab.click("Backup");
  await tab.seeRows("Waiting for the backup", [0, 1, 3], [["stock", "trimmed", "1"]]);

  await jocko("backup checkpoint");
  await tab.go("backup");
  await tab.scope.getByRole("row").filter({ hasText: "untrimmed" }).getByRole("button").click();
  await tab.fill({ Topic: "stock", "Restore as": "stock-untrimmed" });
  await tab.seeRows("Plan", [0, 1], [["stock-untrimmed (from stock)", "planned"]]);
  await tab.click("Restore");
  await tab.see("The restore is complete");
  assert.equal(await shell("jocko consume stock-untrimmed --exit"), "other\n");
});

test("a read-only console", async (t) => {
  const tab = await Tab.open(t, process.env.READ_ONLY_URL);
  await tab.click("Backup");
  await tab.see("its deletion", /^exact$/);
  assert.equal(await tab.page.getByRole("button", { name: "Restore" }).count(), 0);
});

test("a restore that fails", async (t) => {
  await shell("jocko config set topic numbers retention.bytes=1GB --yes && jocko topic delete numbers");
  await eventually(async () => assert.deepEqual((await jocko("backup status")).pending, []));
  await shell('rm -r "${BUCKET:?}/records"');
  const tab = await Tab.open(t, url);
  await tab.go("backup");
  await tab.click("Restore numbers");
  await tab.seeRows("Plan", [0, 3], [["numbers", "120"]]);
  await tab.click("Restore");
  await tab.see("The restore has failed", "is missing", "--cancel");
  assert.equal(await tab.scope.getByText("Retention is now unlimited").count(), 0);
  assert.deepEqual(await tab.check("backup-failed"), []);

  const overview = await Tab.open(t, url);
  await overview.seeRows("Restores", [0, 1, 2], [["numbers", "failed", "0 of 120"]]);
  await overview.see("Requests per month", "is missing");
  assert.deepEqual(await overview.check("backup-overview"), []);
  await tab.runCommands();
  await tab.see("canceled or deleted during the restore");
});

test("the bucket is unavailable", async (t) => {
  await shell("jocko config set cluster backup.retention.ms=3600000 --yes");
  const tab = await Tab.open(t, url);
  await tab.go("backup");
  await tab.see("backup.retention.ms was lowered");

  await shell('mv "${BUCKET:?}" "$BUCKET.moved" && touch "$BUCKET" && echo unsaved | jocko produce events');
  await deleteTopic(tab, "events");
  await tab.see("The topic was deleted. The backup may not have its last records yet");
  await tab.see("does not exist", "wait on the disks until the backup has them");
  await tab.check("backup-unsaved");
  await tab.click("Backup");
  await tab.see("Requests per month", "Deleted topics and checkpoints", "Retry");
  await tab.seeRows("Waiting for the backup", [0, 1], [["events", "deleted"]]);
  await tab.check("backup-unavailable");
});
