"use strict";
const { setInterval, clearInterval } = require("node:timers");
const { Cluster, startCluster } = require("./cluster.js");
const { tail } = require("./process.js");

/**
 * Provides a cluster for one test. A runner's adapter must arrange for release before it awaits acquire, because the test
 * may time out while the cluster is starting.
 */
class Lease {
  /** Undefined until acquire has returned. */
  cluster;
  /** Rejects with the cause if the cluster's process dies during the test. */
  died;
  #released = new AbortController();
  #cleanUp;

  /** Starts a new cluster if source has options, and otherwise waits for the shared one. It rejects after a release. */
  async acquire(source) {
    const released = this.#released.signal;
    const given = await (typeof source === "function" ? source() : source);
    if (given === undefined) {
      throw new TypeError("the cluster is undefined: if a hook such as beforeAll starts it, pass () => cluster");
    }
    const cluster = given instanceof Cluster ? given : await startCluster(given, released);
    const stopIfOwned = () => (cluster === given || cluster.signal.aborted ? undefined : cluster.stop());
    if (released.aborted) await stopIfOwned();
    released.throwIfAborted();
    cluster.signal.throwIfAborted();
    let onDeath;
    this.died = new Promise((_, reject) => {
      onDeath = () => reject(cluster.signal.reason);
    });
    cluster.signal.addEventListener("abort", onDeath);
    // The timer keeps the event loop alive between the last connection of a dying cluster and its exit.
    const timer = setInterval(() => {}, 60_000);
    this.#cleanUp = () => {
      clearInterval(timer);
      cluster.signal.removeEventListener("abort", onDeath);
      return stopIfOwned();
    };
    this.cluster = cluster;
    return cluster;
  }

  /** Passes the end of the cluster's log to print, unless the test has ended before it got a cluster. */
  printLog(print) {
    if (this.cluster) print(`jocko log (${this.cluster.bootstrapServers}):\n${tail(this.cluster.log)}`);
  }

  /** Stops the cluster unless it is shared. It may be called at any time, and more than once. */
  async release() {
    this.#released.abort(new Error("the test has ended while its cluster was starting"));
    await this.#cleanUp?.();
  }
}

module.exports = { Lease };
