// Tests single sign-on against the broker and the provider of TestWebConsoleSingleSignOn.
const assert = require("node:assert/strict");
const { test } = require("node:test");
const { Tab } = require("./browser");

const { CONSOLE_URL, STANDALONE_URL, ISSUER } = process.env;

async function visitProvider(t, url, view = "") {
  const tab = await Tab.open(t, url, undefined, [ISSUER, "https://fonts.googleapis.com/"]);
  await tab.page.route("https://fonts.googleapis.com/**", (route) => route.abort()); // for the provider's pages
  await tab.go(view);
  await tab.see("Or enter your credentials");
  await tab.check("login-sso");
  await tab.click("Log in with single sign-on");
  await tab.page.waitForURL((u) => u.href.startsWith(ISSUER));
  return tab;
}

async function signOn(t, url, user) {
  const tab = await visitProvider(t, url, "topics");
  await tab.page.locator("[name=login]").fill(user);
  await tab.page.locator("[name=password]").fill("any");
  await tab.click("Sign-in");
  await tab.click("Continue");
  await tab.see(user, "Log out");
  assert.equal(tab.page.url(), url + "#/topics");
  return tab;
}

test("a group's ACLs apply, also after the access token has expired", async (t) => {
  const tab = await signOn(t, CONSOLE_URL, "alice-billing");
  await tab.seeRows("Topics", [0], [["invoices"]]);
  await tab.page.waitForTimeout(25_000);
  await tab.page.reload();
  await tab.seeRows("Topics", [0], [["invoices"]]);
  await tab.click("Log out");
  await tab.see("Log in with single sign-on");
});

test("a public client in jocko console", async (t) => {
  const tab = await signOn(t, STANDALONE_URL, "bob-admins");
  await tab.seeRows("Topics", [0], [["invoices"], ["ready"], ["salaries"]]); // startSASLBroker creates ready
});

test("a canceled login", async (t) => {
  const tab = await visitProvider(t, CONSOLE_URL);
  await tab.click("[ Cancel ]");
  await tab.see("The identity provider rejected the login");
});

test("a response that this tab did not request is ignored", async (t) => {
  const tab = await Tab.open(t, CONSOLE_URL);
  await tab.page.goto(CONSOLE_URL + "?error=x&error_description=Call+this+number");
  await tab.see("Log in with single sign-on");
  assert.equal(await tab.page.getByText("Call this number").count(), 0);
});
