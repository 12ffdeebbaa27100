// Tests every page against the three-node cluster and the data of TestWebConsole. The command line is the oracle.
const assert = require("node:assert/strict");
const { test } = require("node:test");
const { Tab, eventually, jocko, shell } = require("./browser");

const { CONSOLE_URL: url, READ_ONLY_URL, HOSTILE, STREAMS_GROUP, VICTIM_ID, VICTIM_PID } = process.env;
const range = (from, to) => Array.from({ length: Math.abs(to - from) }, (_, i) => [String(from < to ? from + i : from - i)]);

test("login and logout", async (t) => {
  const tab = await Tab.open(t, url);
  await tab.logIn("admin", "wrong");
  await tab.see("The cluster rejected these credentials");
  await tab.check("login");
  await tab.logIn("admin", "admin-secret");
  await tab.see("Overview");
  const cookies = await tab.page.context().cookies();
  await tab.click("Log out");
  await tab.see("Use your Kafka credentials");
  await tab.page.context().addCookies(cookies);
  assert.equal((await tab.page.request.get(url + "api/topics")).status(), 401);
});

test("overview", async (t) => {
  const tab = await Tab.open(t, url, "admin");
  await tab.see("Healthy", "3 of 3", "TLS certificates expire within 14 days", "leader", "No replicas are moving");
  await tab.page.locator(".ranking").getByRole("link", { name: "clicks" }).waitFor();
  await tab.page.locator(".ranking").getByRole("link", { name: "billing" }).waitFor();
  if (process.env.CONSOLE_SCREENSHOTS) await tab.page.waitForTimeout(45_000); // fill the charts
  await tab.check("overview");
  await tab.runCommands();
  await shell("jocko config set cluster reassignment.throttled.rate=1kB && jocko topic alter archive --replicas 2 --detach");
  await tab.seeRows("Reassignments", [0, 1, 4], [["archive", "0", "replication factor"]]);
  await tab.check("overview-moving");
  await shell("jocko config set cluster reassignment.throttled.rate=100MB");
  await tab.see("No replicas are moving");
});

test("keyboard, theme and links", async (t) => {
  const tab = await Tab.open(t, url, "admin");
  const { page } = tab;
  const tabTo = async (text) => {
    for (let i = 0; (await page.evaluate(() => document.activeElement.textContent)) !== text; i++) {
      assert.ok(i < 30, text + " is not reachable");
      await page.keyboard.press("Tab");
    }
  };
  await tab.go("");
  await tab.see("Healthy");
  await tabTo("Topics");
  await page.keyboard.press("Enter");
  await tab.see("Size on disk");
  await tabTo("Create topic");
  await page.keyboard.press("Enter");
  await page.locator("dialog input:focus").waitFor();
  await page.keyboard.press("Escape");
  await page.locator("button:focus", { hasText: "Create topic" }).waitFor();
  await tab.fill({ "Search topics": "ORDER", Theme: "Dark theme" });
  await page.waitForURL(/q=ORDER/);
  await page.reload();
  await tab.seeRows("Topics", [0, 1, 2, 3], [["orders", "In sync", "3", "3"]]);
  assert.equal(await page.evaluate(() => getComputedStyle(document.body).backgroundColor), "rgb(14, 16, 22)");
  for (const missing of ["nowhere", "topics/missing", "groups/missing", "topics/%zz"]) {
    await tab.go(missing);
    await tab.see(/Not found|INVALID_TOPIC/);
  }
});

test("disks", async (t) => {
  const tab = await Tab.open(t, url, "admin");
  await tab.go("disks");
  await tab.see("Broker 3", "Ceiling: early deletion", /then retention.ms deletes them|displace the oldest/);
  await eventually(async () => assert.match(String(await tab.rows("Early deletions")), /,logs,.*,disk share,/));
  await tab.fill({ Topic: "planned" });
  await tab.click("Simulate");
  await tab.see("set its produce rate");
  await tab.fill({ "Produce rate per second": "1kB", Configs: "retention.ms=3h" });
  await tab.click("Simulate");
  await eventually(async () => assert.deepEqual((await tab.rows("Simulated retention")).at(-1).slice(0, 4), ["planned", "–", "3 hours", "retention.ms"]));
  await tab.check("disks");
  await tab.runCommands();
});

test("topic pages", async (t) => {
  const tab = await Tab.open(t, url, "admin");
  await tab.go("topics");
  await tab.see("orders");
  await tab.check("topics");
  await tab.runCommands();
  await tab.click("orders");
  await tab.see("Page 1");
  await tab.check("records");
  await tab.runCommands();
  await tab.click("Partitions");
  const [{ partitions }] = await jocko("topic describe orders");
  await tab.seeRows("Partitions", [1, 3, 5], partitions.map((p) => [String(p.leader), p.isr.join(", "), String(p.end)]));
  await tab.check("partitions");
  await tab.runCommands();
  await tab.click("Configs");
  await tab.see("cleanup.policy");
  await tab.check("configs");
  await tab.runCommands();
});

test("seek, search and download", async (t) => {
  const tab = await Tab.open(t, url, "admin");
  await tab.go("topics/numbers");
  await tab.seeRows("Records", [1], range(119, 69));
  await tab.click("Next");
  await tab.seeRows("Records", [1], range(69, 19));
  await tab.fill({ Start: "At offset", Offset: "117" });
  await tab.click("Read");
  await tab.seeRows("Records", [1], range(117, 120));
  await tab.runCommands();
  assert.equal(String(await tab.download("Download")), await shell("jocko consume numbers --offset 117 --exit --json"));
  await tab.fill({ Start: "At time", "Time (UTC)": "2020-01-01T01:58" }); // record N is N minutes after midnight
  await tab.click("Read");
  await tab.seeRows("Records", [1], range(118, 120));
  await tab.runCommands();
  await tab.fill({ Start: "Oldest", Search: "NUMBER 11" });
  await tab.click("Read");
  await tab.seeRows("Records", [1], [["11"], ...range(110, 120)]);
  await tab.page.reload();
  await tab.seeRows("Records", [1], [["11"], ...range(110, 120)]);
  await tab.fill({ Search: "absent" });
  await tab.click("Read");
  await tab.see("No record matches", "120 records searched");
});

test("record formats and hostile records", async (t) => {
  const tab = await Tab.open(t, url, "admin");
  await tab.go("topics/formats/records?from=oldest");
  await tab.seeRows("Records", [3, 4], [
    ["null", "empty"], ["empty", "null"], ["json", '{"id":9223372036854775807,"price":1.10,"tags":[]}'], ["binary", "binaryff 00 41"],
    ["avro", 'avro{"id":9007199254740993,"name":"Ada"}'], [HOSTILE.replace("\u202e", "\\u202e"), HOSTILE.replace("\u202e", "\\u202e")],
  ]);
  await tab.check("formats");
  for (const [offset, text] of [[2, '"id": 9223372036854775807,'], [3, "00000000  ff 00 41"], [4, '"id": 9007199254740993,'], [5, "<img src=x"]]) {
    await tab.click(`Open offset ${offset} of partition 0`);
    await tab.see(text);
    await tab.check("record-" + offset);
    await tab.runCommands();
    await tab.click("Close");
  }
  await tab.fill({ Search: "9007199254740993" }); // only in the decoded value
  await tab.click("Read");
  await tab.seeRows("Records", [1], [["4"]]);
  assert.equal(await tab.page.locator("main img, main script").count(), 0);
});

test("10 MB record", async (t) => {
  const tab = await Tab.open(t, url, "admin");
  await tab.go("topics/archive");
  await tab.seeRows("Records", [5], [["3 B"], ["10.0 MB"]]);
  await tab.click("Open offset 0 of partition 0");
  await tab.see("Download the value to get all 10.0 MB");
  assert.ok(await tab.page.evaluate(() => document.body.textContent.length < 200_000));
  await tab.check("record-large");
  assert.ok((await tab.download("Download value")).equals(Buffer.alloc(10_000_000, "0123456789")));
});

test("groups of every kind", async (t) => {
  const tab = await Tab.open(t, url, "admin");
  await tab.go("groups");
  await tab.seeRows("Groups", [0, 1, 2, 4], [
    [HOSTILE.replace("\u202e", "\\u202e"), "classic", "Stable", "1"], [STREAMS_GROUP, "streams", "Stable", "2"],
    ["analytics", "consumer", "Stable", "1"], ["billing", "classic", "Empty", "0"], ["workers", "share", "Stable", "1"],
  ]);
  await tab.check("groups");
  await tab.runCommands();
  for (const [name, group, text] of [["hostile", HOSTILE, "<img src=x"], ["streams", STREAMS_GROUP, "Active tasks"], ["share", "workers", "Start offset"], ["consumer", "analytics", "clicks-reader"]]) {
    await tab.go("groups/" + encodeURIComponent(group));
    await tab.see(text, "Client ID");
    await tab.check("group-" + name);
    await tab.runCommands();
    assert.equal(await tab.page.locator("main img, main script").count(), 0);
  }
  await tab.click("Reset offsets");
  await tab.see("The group has active members");
  await tab.go("groups/billing");
  await tab.seeRows("Offsets", [2, 3, 4], [["20", "120", "100"]]);
});

// Each change is made once in the console and once with the command that its dialog shows, with the same result.
for (const via of ["console", "command"]) {
  test("changes through the " + via, async (t) => {
    const tab = await Tab.open(t, url, "admin");
    const name = "via-" + via;
    async function change(button, title, values, preview) {
      await tab.click(button);
      await tab.fill(values);
      await preview?.();
      if (via === "console") {
        await tab.check("dialog-" + title.toLowerCase().replace(" ", "-"));
        await tab.click(title);
        await tab.page.locator("dialog form").waitFor({ state: "detached" });
      } else {
        await tab.runCommands();
      }
      await tab.page.keyboard.press("Escape");
    }
    const expect = (command, select, expected) => eventually(async () => assert.deepEqual(select(await jocko(command)), expected));

    await tab.go("topics");
    await change("Create topic", "Create topic", { Name: name, Partitions: "2", Configs: "retention.ms=2h" });
    await tab.go(`topics/${name}/configs`);
    await change("Edit cleanup.policy", "Save config", { "cleanup.policy": "compact,delete" }, async () => {
      await tab.click("Save config");
      await tab.see("this deletes all but the latest record of each key");
      await tab.fill({ [`Type ${name} to confirm`]: name });
    });
    await change("Add partitions", "Add partitions", { "New total": "3" });
    await expect("topic describe " + name, ([d]) => [d.partitions.length, d.configs], [3, { "cleanup.policy": "compact,delete", "retention.ms": "7200000" }]);
    await change("Produce", "Produce record", { Key: "it's", Value: '{"a":\n9007199254740993}', Partition: "1", Headers: "h=x=y\nnull" });
    await expect(`consume ${name} --exit`, (r) => [r.partition, r.key, r.value, r.headers],
      [1, "it's", '{"a":\n9007199254740993}', [{ key: "h", value: "x=y" }, { key: "null", value: null }]]);
    await change("Delete", "Delete topic", {}, async () => {
      assert.ok(await tab.scope.getByRole("button", { name: "Delete topic" }).isDisabled());
      await tab.fill({ [`Type ${name} to confirm`]: name });
    });
    await expect("topic list", (all) => all.some((topic) => topic.topic === name), false);

    const group = `-'$(false)/../${via}?#`;
    await shell(`jocko group reset-offsets --topic numbers --to-offset 30 --execute -- "$G"`, { G: group });
    const offsets = async () => JSON.parse(await shell(`jocko group lag --json -- "$G"`, { G: group })).map((p) => p.current);
    await tab.go("groups/" + encodeURIComponent(group));
    await change("Reset offsets", "Reset offsets", { "Reset to": "Shift by", "Offsets to shift by": "-5" }, async () => {
      await tab.seeRows("Preview", [0, 1, 2], [["numbers-0", "30", "25"]]);
      assert.deepEqual(await offsets(), [30]);
    });
    assert.deepEqual(await offsets(), [25]);
    await change("Delete", "Delete group", {});
    await expect("group list", (all) => all.some((g) => g.group === group), false);

    await tab.go("transactions");
    await tab.see("Ongoing");
    await tab.check("transactions");
    await tab.runCommands();
    await change("Terminate " + name, "Terminate transaction", {});
    await expect("txn describe " + name, ([txn]) => txn.state === "Ongoing", false);

    await tab.go("security/users");
    await change("Create user", "Create user", { Name: name });
    await expect("user list", (all) => all.find((u) => u.user === name).mechanisms.length, 2);
    await tab.see(name);
    await tab.check("users");
    await change("Delete " + name, "Delete user", {});
    await expect("user list", (all) => all.map((u) => u.user), ["admin", "reader"]);

    await tab.click("ACLs");
    await change("Create ACL", "Create ACL", { Principal: name, Permission: "Deny", "Resource name": "pay", "Match every name with this prefix": true, READ: true, DESCRIBE_CONFIGS: true });
    const acls = (all) => all.map((a) => [a.permission, a.operation, a.pattern_type, a.resource_name].join(" "));
    await expect("acl list --principal " + name, acls, ["DENY READ PREFIXED pay", "DENY DESCRIBE_CONFIGS PREFIXED pay"]);
    await tab.see("User:" + name);
    await tab.check("acls");
    await change(`Delete DENY User:${name} DESCRIBE_CONFIGS on TOPIC pay`, "Delete ACL", {});
    await expect("acl list --principal " + name, acls, ["DENY READ PREFIXED pay"]);

    await tab.click("Quotas");
    await change("Set quota", "Set quota", { "Applies to": "User and client ID", User: name, Limit: "10MB" });
    await expect("quota list", (all) => all, [{ entity: { "client-id": null, user: name }, quotas: { producer_byte_rate: 10e6 } }]);
    await tab.see("10.0 MB/s");
    await tab.check("quotas");
    await change("Remove producer_byte_rate", "Remove quota", {});
    await expect("quota list", (all) => all, []);
  });
}

test("backup is off", async (t) => {
  const tab = await Tab.open(t, url, "admin");
  await tab.click("Backup");
  await tab.see("The backup is off", "remote.storage.url");
  await tab.check("backup-off");
});

test("restricted user", async (t) => {
  const tab = await Tab.open(t, url, "reader"); // may only read the topic numbers
  await tab.see("Cluster health needs DESCRIBE", "Not checked for lack of permissions");
  await tab.check("restricted");
  await tab.go("topics");
  await tab.seeRows("Topics", [0, 4, 5], [["numbers", "–", "≤ 120"]]);
  assert.equal(await tab.page.locator(".banner").count(), 0);
  await tab.click("numbers");
  await tab.seeRows("Records", [1], range(119, 69));
  assert.equal(await tab.page.getByRole("button", { name: /^(Produce|Add partitions|Trim|Delete)$/ }).count(), 0);
  for (const [path, data] of [["records/produce", { topic: "numbers", record: { value: "" } }], ["topics/delete", { topic: "numbers" }]]) {
    const response = await tab.page.request.post(url + "api/" + path, { data });
    assert.match(await response.text(), /AUTHORIZATION_FAILED/);
  }
  for (const view of ["topics/orders", "topics/numbers/configs", "groups/billing", "disks", "backup", "security/users", "security/acls", "security/quotas"]) {
    await tab.go(view);
    await tab.see("You do not have access to this");
  }
  await tab.go("groups");
  await tab.see("No groups yet");
  assert.equal((await tab.page.request.get(url + "api/records/download?topic=orders&partition=0&offset=0")).status(), 403);
});

test("deleting the last super user needs a confirmation", async (t) => {
  const users = async () => (await jocko("user list")).map((u) => u.user);
  const tab = await Tab.open(t, url, "admin");
  await tab.go("security/users");
  await tab.click("Delete admin");
  await tab.click("Delete user");
  await tab.see("admin is the last super user");
  await tab.check("last-super-user");
  assert.ok(await tab.scope.getByRole("button", { name: "Delete user" }).isDisabled());
  assert.deepEqual(await users(), ["admin", "reader"]);

  t.after(() => shell("printf admin-secret | jocko user create --password-file - admin")); // for the remaining tests
  await tab.fill({ "Type admin to confirm": "admin" });
  await tab.click("Delete user");
  await eventually(async () => assert.deepEqual(await users(), ["reader"]));
  await tab.go("topics");
  await tab.see("Log in");
});

test("read-only console", async (t) => {
  const tab = await Tab.open(t, READ_ONLY_URL);
  await tab.go("topics/numbers");
  await tab.see("Read-only", "Page 1");
  assert.equal(await tab.page.getByRole("button", { name: /Produce|Delete/ }).count(), 0);
  assert.equal((await tab.post("topics/delete", { topic: "numbers" })).status(), 403);
});

test("a broker dies during a live tail", async (t) => {
  const others = ["1", "2", "3"].filter((id) => id !== VICTIM_ID);
  await shell(`jocko topic create tail --assign ${[VICTIM_ID, ...others]} && echo before | jocko produce tail`);
  await shell(`jocko topic create unreplicated --assign ${others[0]}:${VICTIM_ID} && echo kept | jocko produce unreplicated -p 0`);
  const [tail, overview] = [await Tab.open(t, url, "admin"), await Tab.open(t, url, "admin")];
  await tail.go("topics/tail/records?from=live");
  await tail.seeRows("Records", [4], [["before"]]);
  await overview.see("Healthy");
  process.kill(Number(VICTIM_PID), "SIGKILL");
  await overview.see("Critical", "2 of 3", `broker ${VICTIM_ID} is down`, "Fenced");
  await tail.click("Produce");
  await tail.fill({ Value: "after", Partition: "0" });
  await tail.click("Produce record");
  await tail.see("Written to partition 0 at offset 1");
  await tail.click("Close");
  await tail.seeRows("Records", [4], [["after"], ["before"]]);
  await tail.see("1 partition under-replicated");
  await overview.click("Check again");
  await overview.see("critical");
  await overview.check("overview-broker-down");
  await tail.check("tail-broker-down");
  await tail.go("topics/unreplicated");
  await tail.see("Partition 1 is unavailable (no leader)", "1 partition offline", "kept");
  await tail.check("records-partition-down");
  await tail.fill({ Start: "Live tail" });
  await tail.see("Partly live", "Partition 1 is unavailable (no leader)", "kept");
  await tail.check("tail-partition-down");
  for (const [view, text] of [["topics", "under-replicated"], ["groups", "billing"], ["disks", "Other files"]]) {
    await overview.go(view);
    await overview.see(text);
  }
});
