// The driver of the Node.js client: see programs.py.
const fs = require("node:fs");
const readline = require("node:readline");
const { Duration, PubSub } = require("@google-cloud/pubsub");

const [driver, apiEndpoint] = process.argv.slice(2);
// Without emulatorMode, the client takes every endpoint outside Google for an emulator, and uses no TLS.
const client = new PubSub(process.env.PUBSUB_EMULATOR_HOST === apiEndpoint ? {} : { apiEndpoint, emulatorMode: false });
const lease = Duration.from({ seconds: 10 });
const topics = new Map();

const report = (...words) => fs.writeSync(1, `${driver} ${words.join(" ").replaceAll("\n", " ")}\n`);

const commands = {
  async topic(name) {
    await client.createTopic(name);
    report("created", name);
  },

  async subscription(name, topic) {
    const guarantees = { enableMessageOrdering: name.includes("ordered"), enableExactlyOnceDelivery: name.includes("once") };
    await client.createSubscription(topic, name, guarantees);
    report("created", name);
  },

  async publish(name, orderingKey, data) {
    if (!topics.has(name)) topics.set(name, client.topic(name, { messageOrdering: true }));
    topics.get(name).publishMessage({ data: Buffer.from(data), orderingKey, attributes: { copy: data } }).then(
      (id) => report("published", name, id, data),
      (error) => report("failed", name, error),
    );
  },

  async subscribe(name) {
    const nacked = new Set();
    const subscription = client.subscription(name, { minAckDeadline: lease, maxAckDeadline: lease });
    subscription.on("error", (error) => report("failed", name, error));
    subscription.on("close", () => report("failed", name, "closed"));
    subscription.on("message", (message) => {
      const data = message.data.toString();
      const nack = data.endsWith("!") && !nacked.has(data);
      report(nack ? "nack" : "ack", name, message.id, message.orderingKey, data, message.attributes.copy);
      if (nack) {
        nacked.add(data);
        message.nack();
      } else {
        message.ackWithResponse().then(() => report("confirmed", name, message.id), console.error);
      }
    });
  },
};

async function main() {
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [command, ...words] = line.split(" ");
    await commands[command](...words).catch((error) => report("failed", words[0], error));
  }
}

main();
