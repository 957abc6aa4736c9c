// `node shop.mjs place` sends orders, and `node shop.mjs bill` handles them. kafkajs has its default settings: it waits
// for all replicas, and a new group begins at the newest offset. SAFE=1 begins at the oldest offset.
import { setTimeout as sleep } from "node:timers/promises";
import kafkajs from "kafkajs";

const topic = "orders";
const safe = process.env.SAFE === "1";
const shop = process.env.SHOP ?? "order";
const workMs = Number(process.env.WORK_MS ?? 20);
const kafka = new kafkajs.Kafka({ brokers: process.env.KAFKA_BROKERS.split(",") });

async function place() {
  const producer = kafka.producer();
  await producer.connect();
  const started = Date.now(); // keeps the keys unique over restarts
  for (let number = 1; ; number++) {
    const order = `${shop}-${started}-${number}`;
    try {
      await producer.send({ topic, messages: [{ value: order }] });
      console.log(`placed ${order}`);
    } catch (error) {
      console.error(`failed: ${error.message}`);
    }
    await sleep(50);
  }
}

async function bill() {
  const consumer = kafka.consumer({ groupId: `billing-${shop}` });
  await consumer.connect();
  await consumer.subscribe(safe ? { topic, fromBeginning: true } : { topic });
  await consumer.run({
    eachMessage: async ({ message }) => {
      await sleep(workMs);
      console.log(`billed ${message.value}`);
    },
  });
}

await { place, bill }[process.argv[2]]();
