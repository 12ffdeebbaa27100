import { test as base } from "vitest";
import { Lease } from "./lease.js";

export function fixture(...args) {
  const source = args.length > 0 ? args[0] : {}; // A default value would hide a cluster that is not started yet.
  return async ({ signal, onTestFailed, onTestFinished }, use) => {
    if (!onTestFailed) throw new TypeError("this fixture has the scope of a test: to share a cluster, use fixture(start())");
    const lease = new Lease();
    onTestFailed(() => lease.printLog(console.error));
    // These hooks run in reverse order, so the test's own can still close their clients.
    onTestFinished(async () => {
      await lease.release();
      lease.cluster?.signal.throwIfAborted();
    });
    const cluster = await lease.acquire(source);
    lease.died.catch((error) => interrupt(signal, error));
    await use(cluster);
  };
}

export const test = base.extend({ jocko: fixture() });

/** Vitest 4.1 ends a test on its signal's event, but does not expose the controller. */
function interrupt(signal, reason) {
  if (!signal) return;
  Object.defineProperty(signal, "reason", { value: reason, configurable: true });
  signal.dispatchEvent(new Event("abort"));
  delete signal.reason; // A retry uses the same signal.
}
