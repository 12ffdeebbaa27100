"use strict";
const { afterAll, afterEach, expect } = require("@jest/globals"); // Jest provides this module itself.
const { Lease } = require("./lease.js");

// The test's name for each lease whose test is running.
const leases = new Map();
// The user's afterEach hooks close their clients after ours has run, so these are released only before the next test.
const finished = [];
const releaseFinished = () => Promise.all(finished.splice(0).map((lease) => lease.release()));
afterAll(releaseFinished);

// Jest does not notify a test of its timeout, but it runs this hook.
afterEach(() => {
  for (const [lease, name] of leases) {
    if (name === expect.getState().currentTestName) finish(lease, false);
  }
});

function finish(lease, passed) {
  if (!leases.delete(lease)) return;
  if (!passed) lease.printLog(console.error);
  finished.push(lease);
}

function withJocko(source, body) {
  if (body === undefined) return withJocko({}, source);
  return async (...args) => {
    const lease = new Lease();
    leases.set(lease, expect.getState().currentTestName);
    let passed = false;
    try {
      await releaseFinished();
      const cluster = await lease.acquire(source);
      await Promise.race([lease.died, body(cluster, ...args)]);
      passed = true;
    } finally {
      finish(lease, passed);
    }
  };
}

module.exports = { withJocko };
