import { test } from "@jocko/test/vitest";
import { placeOrder } from "./shop.mjs";

for (let i = 0; i < 25; i++) {
  test(`own broker ${i}`, async ({ jocko, expect }) => {
    await jocko.createTopic("orders");
    await placeOrder(jocko.brokers, "tea");
    expect(await jocko.records("orders")).toHaveLength(1);
  });
}
