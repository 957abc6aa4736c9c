// `node shop.mjs place` adds orders as jobs, and `node shop.mjs bill` handles them. BullMQ has its default settings;
// with SAFE=1 it follows the Sentinels to a new master at once.
import { setTimeout as sleep } from "node:timers/promises";
import { Queue, Worker } from "bullmq";

const addresses = process.env.SENTINELS.split(",").map((address) => address.split(":"));
const sentinels = addresses.map(([host, port]) => ({ host, port: Number(port) }));
const connection = { sentinels, name: process.env.SENTINEL_MASTER, failoverDetector: process.env.SAFE === "1" };
const name = process.env.QUEUE ?? "orders";
const report = (error) => console.log(`error: ${error.message}`);

async function bill(job) {
  await sleep(90);
  console.log(`billed ${job.data.order}`);
}

if (process.argv[2] === "bill") {
  new Worker(name, bill, { connection }).on("error", report);
} else {
  const queue = new Queue(name, { connection }).on("error", report);
  for (let number = 1; ; number++) {
    const order = `order-${number}`;
    await queue.add("order", { order }).then(() => console.log(`placed ${order}`), report);
    await sleep(100);
  }
}
