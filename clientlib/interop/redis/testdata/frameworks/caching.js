// The local cache of node-redis follows the writes of another client, and an expiry.
const assert = require("node:assert");
const { setTimeout: sleep } = require("node:timers/promises");
const { BasicClientSideCache, createClient } = require("redis");

async function main() {
  const url = `redis://${process.env.REDIS_ADDRESS}/0`;
  const cache = new BasicClientSideCache();
  const cached = await createClient({ url, RESP: 3, clientSideCache: cache }).connect();
  const writer = await createClient({ url }).connect();
  const awaitValue = async (want) => {
    const deadline = Date.now() + 120_000;
    while ((await cached.get("node:price")) !== want && Date.now() < deadline) await sleep(10);
    assert.strictEqual(await cached.get("node:price"), want);
  };
  for (let price = 0; price < 20; price++) {
    await writer.set("node:price", price);
    await awaitValue(String(price));
  }
  assert.ok(cache.stats().hitCount > 0, "no read was served from the cache");
  await writer.pExpire("node:price", 500);
  await awaitValue(null);
  await Promise.all([cached.close(), writer.close()]);
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
