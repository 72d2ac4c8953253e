// A worker with the default settings of the Node.js client. The job "poison" ends its process.
const { PubSub } = require("@google-cloud/pubsub");

/** @param {{data: Buffer, ack: () => void}} message */
function handle(message) {
  if (message.data.toString() === "poison") process.exit(70);
  setTimeout(() => message.ack(), 20);
}

new PubSub().subscription(process.argv[2]).on("message", handle);
