"use strict";
const { Lease } = require("./lease.js");

function withJocko(source, body) {
  if (body === undefined) return withJocko({}, source);
  return async (t) => {
    const lease = new Lease();
    let passed = false;
    // After a timeout, the body never settles, but the hook runs and the signal is aborted.
    t.after(() => {
      if (!passed) lease.printLog((log) => t.diagnostic(log));
    });
    t.signal.addEventListener("abort", () => lease.release());
    const cluster = await lease.acquire(source);
    try {
      await Promise.race([lease.died, body(cluster, t)]);
      passed = true;
    } finally {
      t.after(() => lease.release()); // It follows the hooks in which the test closes its clients.
    }
  };
}

module.exports = { withJocko };
