// `node shop.mjs place` adds orders to a stream, and `node shop.mjs bill` handles them in a consumer group. ioredis has
// its default settings: it stays with a master until the connection ends, and waits for no replica. SAFE=1 follows the
// Sentinels at once, waits for a replica, and handles the group's pending entries after a start or an error.
import { setTimeout as sleep } from "node:timers/promises";
import Redis from "ioredis";

const stream = "orders";
const safe = process.env.SAFE === "1";
const shop = process.env.SHOP ?? "order";
const group = `billing-${shop}`;
const workMs = Number(process.env.WORK_MS ?? 20);
const addresses = process.env.SENTINELS.split(",").map((address) => address.split(":"));
const sentinels = addresses.map(([host, port]) => ({ host, port: Number(port) }));
// A WAIT that is sent again on a new connection would not cover the write before it.
const safeOptions = { failoverDetector: true, autoResendUnfulfilledCommands: false, commandTimeout: 3000 };
const redis = new Redis({ sentinels, name: process.env.SENTINEL_MASTER, ...(safe ? safeOptions : {}) });
const report = (error) => console.error(`failed: ${error.message}`);
redis.on("error", report);

async function addReplicated(order) {
  const replies = await redis.pipeline().xadd(stream, "*", "order", order).wait(1, 1000).exec();
  const [[addError], [waitError, replicas]] = replies;
  if (addError || waitError || replicas < 1) {
    throw addError ?? waitError ?? new Error("no replica has the order");
  }
}

async function place() {
  const started = Date.now(); // keeps the keys unique over restarts
  for (let number = 1; ; number++) {
    const order = `${shop}-${started}-${number}`;
    const added = safe ? addReplicated(order) : redis.xadd(stream, "*", "order", order);
    await added.then(() => console.log(`placed ${order}`), report);
    await sleep(50);
  }
}

// Handles some entries, and returns their number. The position ">" gives new entries, and "0" pending ones.
async function billFrom(position) {
  const reply = await redis.xreadgroup("GROUP", group, "worker", "COUNT", 10, "BLOCK", 1000, "STREAMS", stream, position);
  const entries = reply?.[0][1] ?? [];
  for (const [id, [, order]] of entries) {
    await sleep(workMs);
    console.log(`billed ${order}`);
    await redis.xack(stream, group, id);
  }
  return entries.length;
}

async function bill() {
  await redis.xgroup("CREATE", stream, group, "0", "MKSTREAM").catch(report); // fails if the group exists
  for (;;) {
    try {
      while (safe && (await billFrom("0")) > 0);
      for (;;) await billFrom(">");
    } catch (error) {
      report(error);
      await sleep(500);
    }
  }
}

await { place, bill }[process.argv[2]]();
