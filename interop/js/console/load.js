// Prints, as JSON, how long each page of the console at a URL takes to show all its data. The console workload in
// bench runs it. Each figure is the median of five loads in a new tab, three seconds apart, in milliseconds.
const { chromium } = require("playwright-core");

const pages = {
  overview: "", topics: "topics", records: "topics/scale-0", groups: "groups", group: "groups/group-0", disks: "disks",
  brokers: "brokers", broker: "brokers/1", partitions: "partitions",
};

async function measure(browser, url) {
  const page = await browser.newPage();
  await page.waitForTimeout(3000); // the console throttles faster reloads of its most expensive pages
  await page.goto(url, { waitUntil: "commit" });
  const loaded = await page.waitForFunction(() => document.querySelector("h1") && !document.querySelector(".loading") && performance.now());
  const [millis, errors] = [await loaded.jsonValue(), await page.getByRole("button", { name: "Retry" }).count()];
  if (errors > 0) throw new Error(await page.locator("main").innerText());
  await page.close();
  return millis;
}

(async () => {
  const browser = await chromium.launch({ executablePath: process.env.CHROMIUM });
  try {
    const medians = {};
    for (const [name, fragment] of Object.entries(pages)) {
      const samples = [];
      while (samples.length < 5) samples.push(await measure(browser, `${process.argv[2]}#/${fragment}`));
      medians[name + " ms"] = samples.sort((a, b) => a - b)[2];
    }
    console.log(JSON.stringify(medians));
  } finally {
    await browser.close();
  }
})();
