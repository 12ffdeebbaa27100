// The tests of every runner. The harness selects them by name, and examines the failures.
const assert = require("node:assert");
const { writeFileSync } = require("node:fs");
const { start } = require("@jocko/test");

const block = () => new Promise((resolve) => setTimeout(resolve, 600_000).unref());
// With JOCKO_BINARY, the harness tests a cluster that never becomes ready.
const shared = process.env.JOCKO_BINARY ? {} : start({ topics: ["in-the" + "-log"] });

/**
 * @type {{
 *   name: string, source: import("@jocko/test").ClusterSource, timeout?: number,
 *   body: (jocko: import("@jocko/test").Cluster) => Promise<unknown>,
 * }[]}
 */
exports.scenarios = [
  { name: "passes with options", source: { topics: ["orders"] }, body: (jocko) => jocko.leader("orders") },
  { name: "passes and leaves a topic", source: shared, body: (jocko) => jocko.createTopic("orders") },
  { name: "passes and finds it", source: shared, body: (jocko) => jocko.leader("orders") },
  { name: "unset", source: /** @type {never} */ (undefined), body: async () => {} },
  { name: "assertion", source: { topics: ["in-the" + "-log"] }, body: async () => assert.fail() },
  { name: "timeout", source: shared, timeout: 3000, body: block },
  { name: "starts slowly", source: {}, timeout: 500, body: block },
  {
    name: "death",
    source: {},
    async body(jocko) {
      process.kill(jocko.pid, "SIGKILL");
      await block();
    },
  },
  {
    name: "hang",
    source: { tls: true },
    async body(jocko) {
      setTimeout(() => {}, 600_000); // keeps the worker alive, like a Kafka client
      writeFileSync("hanging", `${jocko.pid} ${jocko.caFile}`);
      await block();
    },
  },
];
