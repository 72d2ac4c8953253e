// KafkaJS behind the commands of tests/faults/drivers.py. Its argument is the bootstrap servers.

const { randomUUID } = require("node:crypto");
const readline = require("node:readline");
const { setTimeout: sleep } = require("node:timers/promises");
const { Kafka, logLevel } = require("kafkajs");

const LINGER_MS = 500;

const kafka = new Kafka({ brokers: process.argv[2].split(","), logLevel: logLevel.NOTHING, connectionTimeout: 30_000 });
let producer, transaction;

/** Reads in a group until `enough` accepts the messages. The list grows until the consumer is disconnected. */
async function consume(groupId, topic, level, enough) {
  const consumer = kafka.consumer({ groupId, readUncommitted: level === "read_uncommitted", maxWaitTimeInMs: 100 });
  const messages = [];
  await consumer.connect();
  await consumer.subscribe({ topic, fromBeginning: true });
  await new Promise((resolve, reject) => {
    consumer.on(consumer.events.CRASH, ({ payload }) => payload.restart || reject(payload.error));
    const eachMessage = async ({ message }) => {
      messages.push({ value: message.value.toString(), offset: Number(message.offset) });
      if (enough(messages)) resolve();
    };
    consumer.run({ autoCommit: false, eachMessage }).catch(reject);
  });
  return { consumer, messages };
}

const commands = {
  async init(transactionalId, timeoutMs) {
    await producer?.disconnect();
    producer = kafka.producer({ transactionalId, transactionTimeout: Number(timeoutMs), idempotent: true, maxInFlightRequests: 1 });
    await producer.connect();
  },
  async begin() {
    transaction = await producer.transaction();
  },
  async send(topic, ...values) {
    await transaction.send({ topic, messages: values.map((value) => ({ value, partition: parseInt(value) })) });
  },
  commit: () => transaction.commit(),
  abort: () => transaction.abort(),
  async read(topic, level, ...awaited) {
    const enough = (messages) => awaited.every((value) => messages.some((message) => message.value === value));
    const { consumer, messages } = await consume(randomUUID(), topic, level, enough);
    await sleep(LINGER_MS);
    await consumer.disconnect();
    return messages.map((message) => message.value).join(" ");
  },
  async copy(id, from, to, count, end) {
    await commands.init(id, 60_000);
    await commands.begin();
    const { consumer, messages } = await consume(id, from, "read_committed", (read) => read.length >= count);
    const taken = messages.slice(0, count);
    await commands.send(to, ...taken.map((message) => message.value));
    const partitions = [{ partition: 0, offset: String(taken.at(-1).offset + 1) }];
    await transaction.sendOffsets({ consumerGroupId: id, topics: [{ topic: from, partitions }] });
    await commands[end]();
    await consumer.disconnect();
  },
};

async function main() {
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [command, ...words] = line.split(" ");
    try {
      console.log("ok", (await commands[command](...words)) ?? "");
    } catch (error) {
      console.log("error", `${error.type ?? error.name}: ${error.message}`.replaceAll("\n", " "));
    }
  }
  process.exit(0);
}

main();
