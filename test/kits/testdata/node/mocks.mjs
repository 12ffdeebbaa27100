// Both libraries reject every request that they see. They must not see the kit's own calls.
import assert from "node:assert";
import { test } from "node:test";
import { withJocko } from "@jocko/test/node";

async function check(jocko) {
  await assert.rejects(fetch(`${jocko.schemaRegistryUrl}/subjects`));
  await jocko.createTopic("orders");
}

test(
  "MSW",
  withJocko(async (jocko, t) => {
    const server = (await import("msw/node")).setupServer();
    server.listen({ onUnhandledRequest: "error" });
    t.after(() => server.close());
    await check(jocko);
  }),
);

test(
  "nock",
  withJocko(async (jocko) => {
    (await import("nock")).default.disableNetConnect();
    await check(jocko);
  }),
);
