// Drives Chromium for the console's tests. console_test.go starts the cluster and sets the environment.
const assert = require("node:assert/strict");
const { execFile } = require("node:child_process");
const path = require("node:path");
const { after, before } = require("node:test");
const { setTimeout: sleep } = require("node:timers/promises");
const { promisify } = require("node:util");
const axe = require("axe-core");
const { chromium } = require("playwright-core");

const timeout = 90_000;
const laptop = { width: 1360, height: 850 };
const phone = { width: 390, height: 800 };

let browser;
before(async () => {
  browser = await chromium.launch({ executablePath: process.env.CHROMIUM });
});
after(() => browser.close());

/** Runs a shell command and returns its output. */
async function shell(command, env = {}) {
  const options = { env: { ...process.env, ...env }, maxBuffer: 64 << 20, timeout };
  return (await promisify(execFile)("bash", ["-c", command], options)).stdout;
}

/** Runs a jocko command as a super user and returns its parsed JSON output. */
async function jocko(args) {
  return JSON.parse(await shell(`jocko ${args} --json --timeout 30s`));
}

/** Retries an assertion until it holds. */
async function eventually(check) {
  for (const deadline = Date.now() + timeout; ; await sleep(100)) {
    try {
      return await check();
    } catch (error) {
      if (Date.now() > deadline) throw error;
    }
  }
}

/** A browser tab. When its test ends, it checks that no script failed, opened a dialog or contacted another host. */
class Tab {
  static async open(t, printedURL, user, otherURLs = []) {
    const [url, token] = printedURL.split("#token=");
    const context = await browser.newContext({ viewport: laptop });
    context.setDefaultTimeout(timeout);
    await context.addInitScript(axe.source);
    const tab = Object.assign(new Tab(), { url, token, page: await context.newPage(), faults: [] });
    const { page, faults } = tab;
    page.on("pageerror", (error) => faults.push(error.stack));
    page.on("dialog", (dialog) => faults.push("dialog: " + dialog.message()) && dialog.dismiss());
    page.on("console", (m) => m.type() === "error" && !m.text().includes("Failed to load resource") && faults.push(m.text()));
    page.on("request", (r) => [url, ...otherURLs].some((u) => r.url().startsWith(u)) || faults.push("request for " + r.url()));
    t.after(async () => {
      await context.close();
      assert.deepEqual(faults, []);
    });
    await page.goto(printedURL);
    if (token) await page.waitForURL(url + "#/");
    if (user) await tab.logIn(user, user + "-secret");
    return tab;
  }

  async logIn(user, password) {
    await this.fill({ User: user, Password: password });
    await this.click("Log in");
    await this.page.locator("nav, [role=alert]").first().waitFor();
  }

  /** Calls the API as a script would. */
  post(route, data) {
    const headers = this.token ? { Authorization: "Bearer " + this.token } : {};
    return this.page.request.post(this.url + "api/" + route, { data, headers });
  }

  /** The open dialog, or else the page. */
  get scope() {
    return this.page.locator("dialog[open], body:not(:has(dialog[open]))");
  }

  /** Loads the view with the given fragment, as following a link from elsewhere would. */
  async go(fragment) {
    await this.page.goto("about:blank");
    await this.page.goto(this.url + "#/" + fragment);
  }

  click(name) {
    return this.scope.getByRole("button", { name, exact: true }).or(this.scope.getByRole("link", { name, exact: true })).first().click();
  }

  /** Sets form fields by label. */
  async fill(values) {
    for (const [label, value] of Object.entries(values)) {
      const field = this.scope.getByLabel(label, { exact: true }).and(this.page.locator("input, select, textarea"));
      if (typeof value === "boolean") await field.setChecked(value);
      else if (await field.evaluate((e) => e.tagName === "SELECT")) await field.selectOption({ label: value });
      else await field.fill(value);
    }
  }

  /** Waits until each text, a string or a regular expression, is visible. */
  async see(...texts) {
    for (const text of texts) await this.scope.getByText(text).filter({ visible: true }).first().waitFor();
  }

  /** Returns the text of each cell of a table. */
  rows(table) {
    const rows = this.scope.getByRole("region", { name: table + " table", exact: true }).locator("tbody tr");
    return rows.evaluateAll((all) => all.map((row) => [...row.cells].map((cell) => cell.textContent.trim())));
  }

  /** Waits until some columns of a table are as expected. */
  seeRows(table, columns, expected) {
    return eventually(async () => assert.deepEqual((await this.rows(table)).map((row) => columns.map((i) => row[i])), expected));
  }

  /** Clicks a button and returns the contents of the file that it downloads. */
  async download(name) {
    const [file] = await Promise.all([this.page.waitForEvent("download"), this.click(name)]);
    return require("node:fs/promises").readFile(await file.path());
  }

  /** Runs the commands that are shown as equivalent, with the credentials that a user would add. confirm accepts their prompts. */
  async runCommands({ confirm = false } = {}) {
    const env = { JOCKO_COMMAND_CONFIG: process.env.CLIENT_CONFIG, JOCKO_SASL_PASSWORD: "admin-secret" };
    await this.scope.getByText("Checking for a schema").first().waitFor({ state: "detached" });
    const commands = await this.scope.locator(".command:not(details *) code").allTextContents();
    assert.notEqual(commands.length, 0);
    for (const command of commands) {
      // The advice of a finding, as on a slow disk, has no connection flags. It goes to JOCKO_BOOTSTRAP, which needs no credentials.
      await shell(confirm ? command + " --yes" : command, command.includes("--bootstrap") ? env : {}).catch((error) => {
        if (!error.stderr.includes("the cluster needs attention")) throw error; // doctor's exit code
      });
    }
  }

  /**
   * Checks the accessibility of the current view in both themes, and that it fits a phone. It returns the tables that fit
   * only by scrolling sideways.
   */
  async check(name) {
    const { page } = this;
    const scrolling = [];
    await page.locator(".loading").first().waitFor({ state: "detached" });
    for (const [colorScheme, viewport] of [["dark", phone], ["light", laptop]]) {
      await page.emulateMedia({ colorScheme });
      await page.setViewportSize(viewport);
      await eventually(async () => assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), "too wide"));
      const findScrolling = (tables) => tables.filter((e) => e.scrollWidth > e.clientWidth).map((e) => `${e.ariaLabel} at ${innerWidth}`);
      scrolling.push(...(await page.locator(".table").evaluateAll(findScrolling)));
      const { violations } = await page.evaluate(() => axe.run({ resultTypes: ["violations"], preload: false }));
      const serious = violations.filter((v) => v.impact === "serious" || v.impact === "critical");
      assert.deepEqual(serious.map((v) => `${name}, ${colorScheme}: ${v.id}: ${v.nodes[0].html}: ${v.nodes[0].failureSummary}`), []);
      if (process.env.CONSOLE_SCREENSHOTS) {
        const file = path.join(process.env.CONSOLE_SCREENSHOTS, `${name}-${viewport.width}.png`);
        await page.evaluate(() => scrollTo(0, 0));
        await page.screenshot({ path: file, fullPage: !(await page.locator("dialog[open]").count()) });
      }
    }
    return scrolling;
  }
}

module.exports = { Tab, eventually, jocko, shell };
