// Tests the console in one state of the cluster of TestWebConsoleIncidents, which runs this file once for each.
const assert = require("node:assert/strict");
const { test } = require("node:test");
const { Tab, eventually, jocko } = require("./browser");

const { CONSOLE_URL: url, STATE, VICTIM_ID } = process.env;

/** Each page, with a text that it must show in every incident. */
const pages = {
  overview: ["", "Brokers up"],
  brokers: ["brokers", `Broker ${VICTIM_ID}`],
  broker: ["brokers/" + VICTIM_ID, "numbers-0"],
  "broker-traffic": [`brokers/${VICTIM_ID}/traffic`, "Produce latency"],
  "broker-disks": [`brokers/${VICTIM_ID}/disks`, /Capacity|log directories on broker/],
  "broker-configs": [`brokers/${VICTIM_ID}/configs`, /Startup|configs on broker/],
  partitions: ["partitions", /numbers-0|lost-0/],
  topics: ["topics", "numbers"],
  topic: ["topics/numbers/partitions", "numbers-0"],
  records: ["topics/numbers/records", /number 119|Partition 0 is unavailable/],
  tail: ["topics/numbers/records?from=live", /number 119|Partition 0 is unavailable/],
  "topic-consumers": ["topics/numbers/consumers", /billing|some data is missing/],
  "topic-traffic": ["topics/numbers/traffic", "Bytes per second"],
  "topic-configs": ["topics/numbers/configs", "retention.ms"],
  groups: ["groups", /billing|some data is missing/],
  group: ["groups/billing", /Assignor|descriptions of "billing"/],
  disks: ["disks", "Other files"],
  transactions: ["transactions", /No transactions|some data is missing/],
  users: ["security/users", "No users to show"],
  acls: ["security/acls", "Authorization is not enabled"],
  quotas: ["security/quotas", "No quotas to show"],
};

function seeBanner(tab, pattern) {
  const banner = tab.page.getByRole("region", { name: "Cluster health" });
  return eventually(async () => assert.match(await banner.textContent(), pattern));
}

/** Checks that the overview names its first cause once, and with the doctor's remedy. */
async function seeIncidentOnce(tab) {
  const cause = tab.page.locator(".cause").first();
  await cause.locator(".remedy").waitFor();
  const summary = await cause.locator("h3").evaluate((heading) => heading.lastChild.textContent);
  const headlines = await tab.page.locator(".banner, h3, summary").allInnerTexts();
  assert.equal(headlines.filter((text) => text.toLowerCase().includes(summary.toLowerCase())).length, 1);
}

/** Checks that every page has the banner and its own content, which fits a phone, and returns to the overview. */
async function checkPages(t, tab, banner) {
  for (const [name, [fragment, text]] of Object.entries(pages)) {
    await t.test(name, async () => {
      await tab.go(fragment);
      if (fragment === "") await seeIncidentOnce(tab);
      else await seeBanner(tab, banner);
      await tab.see(text);
      assert.doesNotMatch(await tab.page.locator("main").innerText(), /\bNOT_[A-Z_]+: /); // a library's error text
      assert.deepEqual(await tab.check(`${STATE}-${name}`), []);
    });
  }
  await tab.go("");
}

const states = {
  async empty(tab) {
    await tab.see("Healthy");
    assert.equal(await tab.page.locator(".banner").count(), 0);
    await tab.see("Connect a client", `config.put("bootstrap.servers", "${process.env.JOCKO_BOOTSTRAP}")`);
    await tab.click("Node.js");
    await tab.see(`brokers: ["${process.env.JOCKO_BOOTSTRAP}"]`);
    await tab.check("empty");

    await tab.page.route("**/api/health", (route) => route.abort());
    await seeBanner(tab, /^Unknown.*cannot reach the console's server/i);
    assert.equal(await tab.page.getByText("Healthy", { exact: true }).count(), 0);
  },

  async healthy(tab) {
    const victimState = async () => (await jocko("broker list")).find((b) => String(b.id) === VICTIM_ID).state;
    await tab.go(`brokers/${VICTIM_ID}/configs`);
    await tab.fill({ "Search configs": "log.retention.hours" });
    await tab.see("7 days");
    await tab.click("Decommission");
    await tab.see(/This cannot start, because \d+ partitions cannot move/); // three replicas need three brokers
    await tab.fill({ [`Type ${VICTIM_ID} to confirm`]: VICTIM_ID });
    assert.ok(await tab.scope.getByRole("button", { name: "Decommission broker" }).isDisabled());
    await tab.check("dialog-decommission");
    await tab.click("Close");
    for (const [button, before, after] of [["Start maintenance", "up", "maintenance"], ["End maintenance", "maintenance", "up"]]) {
      await tab.click(button);
      await tab.see("Dry run");
      assert.equal(await victimState(), before);
      await tab.click(button);
      await eventually(async () => assert.equal(await victimState(), after));
      await tab.page.locator("dialog").waitFor({ state: "detached" });
      await tab.go("");
      const shownState = async () => (await tab.rows("Brokers")).find(([name]) => name === "Broker " + VICTIM_ID)?.[1];
      await eventually(async () => assert.equal((await shownState())?.toLowerCase(), after));
      await tab.go("brokers/" + VICTIM_ID);
    }

    await tab.go("topics/numbers/consumers");
    await tab.seeRows("Groups", [0, 5], [["billing", "100"]]);
    await tab.click("Trim");
    await tab.fill({ "Delete records before": "An offset", Offset: "10", "Type numbers to confirm": "numbers" });
    await tab.seeRows("Preview", [0, 1, 2], [["numbers-0", "0", "10"]]);
    await tab.check("dialog-trim");
    await tab.click("Trim records");
    const partition = async () => (await jocko("topic describe numbers"))[0].partitions[0];
    await eventually(async () => assert.equal((await partition()).start, 10));

    const reversed = (await partition()).replicas.toReversed();
    await tab.go("topics/numbers/partitions");
    await tab.click("Move numbers-0");
    await tab.fill({ Brokers: reversed.join(", ") });
    await tab.see("Dry run");
    await tab.check("dialog-move");
    await tab.click("Move partition");
    await eventually(async () => assert.deepEqual((await partition()).replicas, reversed));

    await tab.page.setViewportSize({ width: 390, height: 800 });
    for (const [fragment, table] of [["groups", "Groups"], ["groups/billing", "Offsets"]]) {
      await tab.go(fragment);
      const region = tab.page.getByRole("region", { name: table + " table" });
      const lag = await region.getByRole("cell", { name: "100", exact: true }).boundingBox();
      assert.ok(lag.x + lag.width <= 390, "the lag is outside the screen");
    }
    await tab.click("Reset offsets");
    await tab.fill({ Topic: "numbers", Partition: "0" });
    await tab.seeRows("Preview", [0, 1, 2], [["numbers-0", "20", "10"]]);
    await tab.see("--topic numbers-0");
  },

  async "full-disks"(tab, t) {
    await checkPages(t, tab, /^CriticalDisks of brokers .* are full/);
    await tab.page.locator(".cause").getByRole("link", { name: new RegExp(`on broker ${VICTIM_ID}$`) }).first().click();
    await tab.see("Log directories", "Rejecting writes");
    await tab.seeRows("Log directories", [3, 4], [["0 B", "32.0 MB"]]); // the file system has space, but the capacity is used up
    await tab.go("brokers");
    await tab.seeRows("Brokers", [1, 5], Array(3).fill(["Disk full", "0 B"]));
    await tab.go("");
    await tab.seeRows("Brokers", [1], Array(3).fill(["Disk full"]));
    await tab.go("topics?q=numbers");
    await tab.seeRows("Topics", [0, 1], [["numbers", "1 partition not accepting writes"]]);
  },

  async "lost-partition"(tab, t) {
    await checkPages(t, tab, /^Critical.*no usable log/);
    await tab.click("1 partition offline");
    await tab.seeRows("Unhealthy partitions", [0, 1], [["lost-0", "offline"]]);
    await tab.click("lost-0");
    await tab.see("Only partition 0 is shown", "1 partition offline", `broker ${VICTIM_ID} out of sync`);
    await tab.check("lost-partition-subject");
    await tab.click("Records");
    await tab.see("No records could be read");
    await tab.check("lost-partition-subject-records");
    await tab.go("topics");
    await eventually(async () => {
      const details = Object.fromEntries((await tab.rows("Topics")).map((row) => [row[0], row.slice(4, 6)]));
      assert.deepEqual([details.lost, details.numbers], [["delete", "–"], ["delete", "110"]]); // after the trim
    });
    await tab.go("disks?q=lost");
    await tab.seeRows("Retention", [0, 2, 4], [["lost", "–", "There is no forecast while a partition is unavailable."]]);
  },

  async "dead-broker"(tab, t) {
    await checkPages(t, tab, new RegExp(`^DegradedBroker ${VICTIM_ID} is down`));
    await tab.click(`broker ${VICTIM_ID}`);
    await tab.see("Fenced", "Out of sync");
  },

  async "lost-quorum"(tab, t) {
    await checkPages(t, tab, /^CriticalThe cluster has no controller.*last known state, from \d+ \w+ ago/);
    await tab.see("The moves are unknown");
    await tab.go("topics/numbers/partitions");
    await tab.see("ISR (last known)");
    await tab.go("transactions");
    await tab.see("None found, but some data is missing");
  },
};

test(STATE, async (t) => states[STATE](await Tab.open(t, url), t));
