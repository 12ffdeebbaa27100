// Tests the token, previews and lost responses, against the empty cluster of TestWebConsoleChanges.
const assert = require("node:assert/strict");
const { test } = require("node:test");
const { Tab, eventually, jocko, shell } = require("./browser");

const url = process.env.CONSOLE_URL;
const button = (tab, name) => tab.scope.getByRole("button", { name, exact: true });
const untilClosed = (tab) => tab.page.locator("dialog").waitFor({ state: "detached" });
const startsOf = async (topic) => (await jocko("topic describe " + topic))[0].partitions.map((p) => p.start);

/** Produces records that have a timestamp at the start of a year. */
function produceIn(year, topic, partition, count) {
  const line = JSON.stringify({ value: "v", timestamp: Date.UTC(year, 0) });
  return shell(`jocko produce ${topic} -p ${partition} --json <<< "$INPUT"`, { INPUT: Array(count).fill(line).join("\n") });
}

/** Lets the next request for a route reach the server, and then ends it with respond instead of the server's response. */
function loseResponse(tab, route, respond = (request) => request.abort()) {
  return tab.page.route("**/api/" + route, (request) => request.fetch().then(() => respond(request)), { times: 1 });
}

test("the instructions stay after their first step", async (t) => {
  const tab = await Tab.open(t, url);
  await tab.see("Connect a client");
  await shell("jocko topic create hello");
  await tab.go("topics");
  await tab.seeRows("Topics", [0, 7], [["hello", "7 days"]]);
  await tab.click("Hide");
  await tab.scope.getByText("Connect a client").waitFor({ state: "detached" });
});

test("a page without the token says what to do", async (t) => {
  const [base] = url.split("#");
  const tab = await Tab.open(t, base);
  await tab.go("topics");
  await tab.see("This console needs its token", "Open the whole URL");
  await tab.check("token");
  await tab.page.goto(url); // changes only the fragment
  await tab.see("Create topic");
  assert.equal(tab.page.url(), base + "#/topics");
  assert.deepEqual(await tab.page.context().cookies(), []);

  const second = await tab.page.context().newPage();
  await second.goto(base + "#token=OUTDATED");
  await second.getByRole("heading", { name: "Overview" }).waitFor();
});

test("trim by time with an idle and an empty partition", async (t) => {
  await shell("jocko topic create idle --partitions 3 --config retention.ms=-1");
  await produceIn(2020, "idle", 0, 100);
  await produceIn(2022, "idle", 0, 5);
  await produceIn(2020, "idle", 1, 100);
  const tab = await Tab.open(t, url);
  await tab.go("topics/idle");
  await tab.click("Trim");
  await tab.fill({ "Time (UTC)": "2023-01-01T00:00", "Type idle to confirm": "idle" });
  await tab.seeRows("Preview", [2], [["105"], ["100"], ["0"]]);
  await tab.fill({ "Time (UTC)": "2021-01-01T00:00" });
  await tab.seeRows("Preview", [2], [["100"], ["100"], ["0"]]);
  await tab.see("This deletes 200 offsets from 2 partitions.");
  await tab.check("trim-by-time");
  const command = await tab.scope.locator(".command code").textContent();
  assert.deepEqual(JSON.parse(await shell(command + " --dry-run --json")).map((p) => p.before), [100, 100, 0]);
  await produceIn(2022, "idle", 1, 1); // after the preview, so it is kept
  await tab.click("Trim records");
  await untilClosed(tab);
  assert.deepEqual(await startsOf("idle"), [100, 100, 0]);
});

test("a short partition does not block a trim by offset", async (t) => {
  await shell("jocko topic create short --partitions 12 && for p in {0..10}; do seq 1200 | jocko produce short -p $p; done");
  const tab = await Tab.open(t, url);
  await tab.go("topics/short");
  await tab.click("Trim");
  await tab.click("Cancel");
  await untilClosed(tab);
  await tab.click("Trim");
  await tab.fill({ "Delete records before": "An offset", Offset: "1,000", "Type short to confirm": "short" });
  await tab.see("This deletes 11,000 offsets from 11 partitions.", "short-11: the partition ends at offset 0");
  await tab.click("Trim records");
  await untilClosed(tab);
  assert.deepEqual(await startsOf("short"), [...Array(11).fill(1000), 0]);
});

test("the preview of a reset follows the group, and its lag omits deleted records", async (t) => {
  const move = (offset) => shell(`jocko group reset-offsets moving --topic moved --to-offset ${offset} --execute`);
  await shell("jocko topic create moved --partitions 1 && seq 3000 | jocko produce moved");
  await move(50);
  const tab = await Tab.open(t, url);
  await tab.go("groups/moving");
  await tab.click("Reset offsets");
  await tab.fill({ "Reset to": "Shift by", "Offsets to shift by": "-10" });
  await tab.seeRows("Preview", [1, 2], [["50", "40"]]);
  await move(2000);
  await tab.seeRows("Preview", [1, 2], [["2,000", "1,990"]]);
  await tab.page.route("**/api/groups/reset", (request) => move(100).then(() => request.continue()), { times: 1 });
  await tab.click("Reset offsets");
  await tab.see("the committed offset has changed since the preview");
  await tab.seeRows("Preview", [1, 2], [["100", "90"]]);
  await tab.click("Reset offsets");
  await untilClosed(tab);

  await shell("jocko records trim moved --before 1000");
  await tab.seeRows("Offsets", [2, 4, 6], [["90", "2,000", "910"]]);
  await tab.see("deleted 910 offsets that this group had not read");
  await tab.check("deleted-unread");
});

test("a shorter retention, and more partitions for a compacted topic, need a confirmation", async (t) => {
  await shell(`jocko topic create keyed --partitions 1 --config cleanup.policy=compact,delete && echo '{"key":"k","value":"v"}' | jocko produce keyed --json`);
  const describe = async () => (await jocko("topic describe keyed")).map((d) => [d.partitions.length, d.configs["retention.ms"]])[0];
  const tab = await Tab.open(t, url);
  await tab.go("topics/keyed/configs?q=retention.ms");
  await tab.click("Edit retention.ms");
  await tab.fill({ "retention.ms": "2" });
  await tab.click("Save config");
  await tab.see("this deletes the records older than 2 milliseconds");
  assert.ok(await button(tab, "Save config").isDisabled());
  await tab.fill({ "Type keyed to confirm": "keyed", "retention.ms": "2 days" }); // confirms only the earlier value
  await tab.click("Save config");
  await tab.see("this deletes the records older than 2 days");
  assert.deepEqual(await describe(), [1, undefined]);
  await tab.check("shorter-retention");
  await tab.fill({ "Type keyed to confirm": "keyed" });
  await tab.click("Save config");
  await untilClosed(tab);
  await tab.scope.getByRole("link", { name: "2 days" }).waitFor();

  await tab.click("Add partitions");
  await tab.click("Add partitions");
  await tab.see("Topic keyed is compacted and has records");
  assert.deepEqual(await describe(), [1, "172800000"]);
  await tab.fill({ "Type keyed to confirm": "keyed" });
  await tab.click("Add partitions");
  await untilClosed(tab);
  assert.deepEqual(await describe(), [2, "172800000"]);
});

test("a retry after a lost response produces no duplicate", async (t) => {
  await shell("jocko topic create once --partitions 1");
  const tab = await Tab.open(t, url);
  await tab.go("topics/once");
  const losses = [(request) => request.abort(), (request) => request.fulfill({ status: 504, body: "Gateway Timeout" })];
  for (const [offset, respond] of losses.entries()) {
    await loseResponse(tab, "records/produce", respond);
    await tab.click("Produce");
    await tab.fill({ Value: "same" });
    await tab.click("Produce record");
    await tab.see("may or may not have been made");
    await tab.check("lost-response");
    await tab.click("Retry");
    await tab.see("Written to partition 0 at offset " + offset);
    await tab.click("Close");
  }
  assert.equal(await shell("jocko consume once --exit"), "same\nsame\n");
});

test("a retry after a lost response shows the restore", async (t) => {
  await shell("jocko topic create undone --partitions 1 && echo kept | jocko produce undone && jocko topic delete undone");
  const tab = await Tab.open(t, url);
  await eventually(async () => assert.match(await shell("jocko backup list"), /undone/));
  await tab.go("backup");
  await tab.scope.getByRole("button", { name: /^Restore undone/ }).click();
  await loseResponse(tab, "backup/restore");
  await tab.click("Restore");
  await tab.click("Retry");
  await tab.see("The restore is complete");
  assert.equal(await shell("jocko consume undone --exit"), "kept\n");
});

test("a search shows its command, and a record adds no step to Back", async (t) => {
  await shell("jocko topic create found --partitions 1 && seq 3 | jocko produce found");
  const tab = await Tab.open(t, url);
  await tab.go("topics");
  await tab.click("found");
  for (const offset of [0, 1]) {
    await tab.click(`Open offset ${offset} of partition 0`);
    await tab.click("Close");
  }
  await tab.page.goBack();
  await tab.see("Create topic");
  await tab.go("topics/found/records?search=2");
  await tab.seeRows("Records", [4], [["2"]]);
  const command = await tab.scope.locator(".command code").textContent();
  assert.equal(JSON.parse(await shell(command)).value, "2");
});

test("names that look like others", async (t) => {
  await shell("for u in alice alice2; do jocko user create $u && jocko acl create --allow-principal $u --operation read --topic hello; done");
  const tab = await Tab.open(t, url);
  await tab.go("security/users");
  await tab.click("Create user");
  await tab.fill({ Name: "alice " });
  await tab.click("Create user");
  await tab.see("the name begins or ends with a space");
  await tab.click("Cancel");
  await tab.click("alice");
  await tab.seeRows("ACLs", [0], [["User:alice"]]);

  await tab.go("topics/hello");
  await tab.click("Produce");
  await tab.fill({ Value: "v", Headers: "source: web" });
  await tab.see("Write each header as key=value");
  assert.ok(await button(tab, "Produce record").isDisabled());
});
