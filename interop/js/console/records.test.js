// Tests the records tab against the data of TestWebConsoleRecords. The command line is the oracle.
const assert = require("node:assert/strict");
const { test } = require("node:test");
const { Tab, eventually, shell } = require("./browser");

const url = process.env.CONSOLE_URL;
const tagged = '{"id":7,"tags":["new"]}';
const parseLines = (text) => String(text).trim().split("\n").map((line) => JSON.parse(line));

test("formats, filters and downloads", async (t) => {
  const tab = await Tab.open(t, url);
  await tab.go("topics/encoded/records?from=oldest");
  await tab.seeRows("Records", [3, 4], [["int6442", "msgpack" + tagged], ["ABCD", "cbor" + tagged], ["null", '{"id":8}']]);
  const consume = "jocko consume encoded --exit --json";
  const decoded = await shell(consume + " --key-format auto --value-format auto");
  assert.equal(String(await tab.download("Download")), decoded.replace(/,"(key|value)_original":\{[^}]*\}/g, ""));
  assert.equal(String(await tab.download("Download original")), await shell(consume));

  await tab.fill({ Filter: "value.tags[*] = new and key != 42 or header.source ~ WEB" });
  await tab.click("Read");
  await tab.seeRows("Records", [1], [["1"], ["2"]]);
  await tab.fill({ "Key format": "Integer" });
  await tab.seeRows("Records", [3], [["int321094861636"], ["null"]]);
  await tab.see("--filter");
  await tab.runCommands();
  assert.deepEqual(parseLines(await tab.download("Download")).map((r) => [r.offset, r.key]), [[1, 1094861636], [2, null]]);
  await tab.scope.getByText("Filter syntax").click();
  await tab.check("records-filter");
  await tab.click("Open offset 1 of partition 0");
  await tab.see("1094861636", '"tags": [');
  await tab.runCommands();
  await tab.check("record-cbor");
  await tab.click("Close");

  await tab.fill({ Filter: "value.id = 7", "Value format": "MessagePack" });
  await tab.see("2 records could not be decoded");
  await tab.fill({ Filter: "id = 7" });
  await tab.click("Read");
  await tab.see("The filter is invalid at character 1");
  await tab.check("records-filter-error");
});

test("aborted and open transactions", async (t) => {
  const tab = await Tab.open(t, url);
  await tab.go("topics/ledger/records?from=live");
  await tab.seeRows("Records", [4], [["valid"]]); // read committed, up to the open transaction
  await tab.fill({ "Read committed": false });
  const rows = (state) => [["valid"], ["abortedvoid"], [state + "pending"], ["valid"], ["abortedvoid"]];
  await tab.seeRows("Records", [4], rows("open txn"));
  await tab.check("records-transactions");
  await shell("jocko txn force-terminate hanging");
  await tab.seeRows("Records", [4], rows("aborted"));
  await tab.click("Open offset 0 of partition 0");
  await tab.see("Its transaction was aborted");
  await tab.check("record-aborted");
  await tab.click("Close");
  await tab.fill({ "Read committed": true });
  await tab.seeRows("Records", [4], [["valid"], ["valid"]]);
});

test("send again copies every byte", async (t) => {
  const originals = [
    { key: "k", value: '{"a":\n1}', headers: [{ key: "h", value: "x=y" }, { key: "null", value: null }] },
    { key: null, value: null, headers: [] },
    { key: "", value: "", headers: [{ key: "", value: null }] },
    { key: "two\nlines", value: "\ufeffcr\r\n é ", headers: [{ key: "a=b", value: " padded " }, { key: "a=b", value: "" }] },
    { key_base64: "/wA=", value_base64: "gqJpZAekdGFnc5GjbmV3", headers: [{ key_base64: "/g==", value_base64: "AP8=" }] },
  ];
  const input = originals.map((record) => JSON.stringify(record)).join("\n");
  await shell('jocko topic create copies --partitions 3 && jocko produce copies --json -p 2 <<< "$INPUT"', { INPUT: input });
  const tab = await Tab.open(t, url);
  await tab.go("topics/copies");
  for (const offset of originals.keys()) {
    await tab.click(`Open offset ${offset} of partition 2`);
    await tab.click("Send again");
    await tab.see("Header encoding");
    if (offset === 0 || offset === 4) await tab.check("send-again-" + offset);
    await tab.click("Produce record");
    await tab.see(`Written to partition 2 at offset ${originals.length + offset}`);
    await tab.click("Close");
  }
  await eventually(async () => assert.equal((await tab.rows("Records")).length, 2 * originals.length));
  const stored = parseLines(await shell("jocko consume copies --exit --json"));
  const contents = stored.map(({ topic, partition, offset, timestamp, timestamp_type, ...rest }) => rest);
  assert.deepEqual(contents, [...originals, ...originals]);
});

test("the live tail accounts for every record", async (t) => {
  await shell("jocko topic create stream --partitions 2");
  const produce = (first, last) => shell(`seq ${first} ${last} | jocko produce stream -p 1`); // each value is its offset
  const tab = await Tab.open(t, url);
  const seeNewest = (value) => eventually(async () => assert.equal((await tab.rows("Records"))[0]?.[4], String(value)));
  await tab.go("topics/stream/records?from=live");
  await tab.see("Waiting for records");
  await produce(0, 0);
  await seeNewest(0);

  // A failed call loses nothing, and neither does a burst of several steps.
  await tab.page.route("**/api/records/tail", (route) => route.abort());
  await produce(1, 1299);
  await tab.see("Reconnecting");
  await tab.page.unrouteAll();
  await seeNewest(1299);
  await tab.see("Not shown: 300 records dropped from this list");
  const downloaded = parseLines(await tab.download("Download")).map((r) => Number(r.value));
  assert.deepEqual(downloaded, Array.from({ length: 1000 }, (_, i) => 1299 - i));

  await tab.click("Pause");
  await produce(1300, 1399);
  await shell("jocko records trim stream:1 --before 1390");
  await tab.click("Resume");
  await seeNewest(1399);
  await tab.scope.getByText("90 records deleted before being read").click();
  await tab.seeRows("Records not shown", [0, 1, 2], [
    ["1", "0–309", "310 dropped from this list"], ["1", "1300–1389", "90 deleted before being read"],
  ]);

  await produce(1400, 299_999);
  await tab.see(/records behind/);
  if (process.env.CONSOLE_SCREENSHOTS) await tab.check("tail-behind");
  await tab.click("Skip to newest");
  await tab.see("skipped at your request");
  await produce(300_000, 300_000);
  await tab.seeRows("Records", [4], [["300000"]]);
  const counts = (await tab.rows("Records not shown")).map((row) => parseInt(row[2].replaceAll(",", "")));
  assert.equal(counts.reduce((sum, count) => sum + count), 300_000);
  await tab.check("tail-gaps");
  await tab.scope.getByRole("link", { name: /–299999$/ }).click();
  await tab.see("Page 1");
});

test("paging through a preview does not submit its dialog", async (t) => {
  await shell("jocko topic create paged --partitions 21 && echo kept | jocko produce paged");
  const tab = await Tab.open(t, process.env.CONSOLE_URL);
  const changes = [];
  tab.page.on("request", (r) => r.url().endsWith("/api/topics/trim") && changes.push(r.postData()));
  await tab.go("topics/paged");
  await tab.click("Trim");
  await tab.fill({ "Delete records before": "The end" });
  await tab.click("Next");
  await tab.page.waitForTimeout(500);
  assert.deepEqual(changes, []);
  await tab.see("11–20 of 21");
});
