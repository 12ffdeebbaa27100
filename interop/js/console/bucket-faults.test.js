// Tests the console against the broker of TestWebConsoleBucketFaults, whose S3 server is behind a proxy that refuses requests or hangs.
const assert = require("node:assert/strict");
const { afterEach, test } = require("node:test");
const { Tab, eventually, jocko, shell } = require("./browser");

const url = process.env.CONSOLE_URL;

/**
 * Sets the fault of the requests whose path contains a text.
 * @param {"refuse" | "hang" | "none"} kind
 * @param {string} path
 * @returns {Promise<void>}
 */
async function setFault(kind, path = "") {
  assert.ok((await fetch(process.env.FAULT_URL + "?" + new URLSearchParams({ kind, path }))).ok);
}

afterEach(() => setFault("none"));

/**
 * @param {string} topic
 * @returns {Promise<string[]>}
 */
async function readValues(topic) {
  return (await shell(`jocko consume ${topic} --exit`)).trimEnd().split("\n");
}

/**
 * Waits until the Backup page shows that the backup has a problem.
 * @param {Tab} tab
 * @returns {Promise<void>}
 */
async function seeProblem(tab) {
  await tab.go("backup");
  await tab.page.locator(".card-header .badge:is(.warning, .critical)", { hasText: /^(retrying|failing)$/ }).waitFor();
}

for (const [kind, error] of [["refuse", "AccessDenied"], ["hang", /did not respond/]]) {
  test(`a replacement while the bucket ${kind}s`, async (t) => {
    const topic = "orders-" + kind;
    const written = [];
    /** @type {(value: string) => Promise<void>} Checks that the topic accepts a record, and still has all earlier ones. */
    const write = async (value) => {
      await shell(`echo ${value} | jocko produce ${topic}`);
      written.push(value);
      assert.deepEqual(await readValues(topic), written);
    };
    await jocko(`topic create ${topic} --partitions 1`);
    await write("good");
    const { checkpoint } = await eventually(() => jocko("backup checkpoint"));
    await write("bad");

    const [tab, other] = [await Tab.open(t, url), await Tab.open(t, url)];
    /** @type {() => Promise<void>} */
    const choose = async () => {
      await tab.go("backup");
      await tab.click("Restore checkpoint " + checkpoint);
      await tab.fill({ Topic: topic, "Replace the existing topic": true, [`Type ${topic} to confirm`]: topic });
      await tab.see(`(${written.length} offsets`, "If the restore fails or you cancel it, the existing topic stays as it is");
    };

    // The fault begins between the preview and the click.
    await choose();
    await setFault(kind);
    await tab.click("Replace topic");
    await write("during-the-request");
    await seeProblem(other);
    await tab.scope.getByRole("alert").filter({ hasText: error }).waitFor();
    await write("after-the-error");

    // The controller can read the checkpoint, so the restore begins. The fault then affects all requests again.
    await setFault(kind, "/records/");
    await tab.click("Replace topic");
    await tab.see("The restore is running", "keeps its records and stays in use");
    await setFault(kind);
    await write("during-the-restore");
    await seeProblem(other);
    await other.seeRows("Restores", [0, 1, 2], [[topic, "restoring", "0 of 1"]]);
    assert.deepEqual(await tab.check("faults-stuck-" + kind), []);
    assert.equal(await tab.scope.getByText("Retention is now unlimited").count(), 0);

    if (kind === "refuse") {
      await tab.click("Cancel the restore");
      await tab.see("was not replaced");
    } else {
      await other.click("Cancel restore " + topic);
      await other.see("The existing topic and the backup stay as they are");
      await other.click("Cancel the restore");
      await tab.see("canceled or deleted during the restore");
    }
    await other.seeRows("Restores", [0], []);
    await write("after-the-cancellation");

    // A repeated replacement waits out the fault.
    await setFault(kind, "/records/");
    await choose();
    await tab.click("Replace topic");
    await tab.see("The restore is running");
    await write("during-the-repetition");
    await setFault("none");
    await tab.see("The restore is complete", "Retention is now unlimited");
    assert.deepEqual(await readValues(topic), ["good"]);

    // The replaced topic has every record that it has accepted.
    await eventually(async () => assert.deepEqual((await jocko("backup status")).pending, []));
    await tab.go("backup?q=" + topic);
    await tab.seeRows("Deleted topics", [0, 5], [[topic, `replaced, restored as ${topic}`]]);
    await tab.click("Restore " + topic);
    await tab.fill({ "Restore as": topic + "-replaced" });
    await tab.seeRows("Plan", [0, 1], [[`${topic}-replaced (from ${topic})`, "planned"]]);
    await tab.click("Restore");
    await tab.see("The restore is complete");
    assert.deepEqual(await readValues(topic + "-replaced"), written);
  });

  test(`a deletion while the bucket ${kind}s`, async (t) => {
    const topic = "events-" + kind;
    await shell(`jocko topic create ${topic} --partitions 1 && echo saved | jocko produce ${topic}`);
    await eventually(() => jocko("backup checkpoint"));
    const tab = await Tab.open(t, url);
    await tab.go("topics/" + topic);
    await tab.click("Delete");
    await tab.see("brings back all records");

    await setFault(kind); // The open dialog withdraws its promise.
    await shell(`echo unsaved | jocko produce ${topic}`);
    await tab.see("at least the records up to", "wait on the disks");
    assert.equal(await tab.scope.getByText(/brings back all records|permanent/).count(), 0);
    await tab.click("Cancel");
    await tab.click("Trim");
    await tab.see("it may lack these records");
    await tab.click("Cancel");
    await tab.click("Delete");
    await tab.fill({ [`Type ${topic} to confirm`]: topic });
    await tab.click("Delete topic");
    await tab.page.locator("dialog[open]").waitFor({ state: "detached" });
    await seeProblem(tab);
    await tab.seeRows("Waiting for the backup", [0, 1], [[topic, "deleted"]]);

    await setFault(kind, "/records/"); // The bucket lists the topic again, but accepts none of its records.
    await tab.go("backup?q=" + topic);
    await tab.click("Restore " + topic);
    await tab.see("Waiting for the backup", "not completely in the backup yet");
    assert.ok(await tab.scope.getByRole("button", { name: "Restore", exact: true }).isDisabled());
    assert.deepEqual(await tab.check("faults-early-" + kind), []);
    await setFault("none");
    await tab.seeRows("Plan", [0, 1, 3], [[topic, "planned", "2"]]);
    await tab.click("Restore");
    await tab.see("The restore is complete");
    assert.deepEqual(await readValues(topic), ["saved", "unsaved"]);
  });
}
