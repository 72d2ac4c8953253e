// Consumes in a group until SIGTERM or Ctrl-C.
import { PassThrough } from "node:stream";
import { setImmediate } from "node:timers/promises";
import { isGeneratorObject } from "node:util/types";
import grpc from "@grpc/grpc-js";
import { connect } from "./broker.mjs";
import { Backoff, isFinal } from "./retry.mjs";

const open = { groupId: "tracking", topics: ["shipments"], clientId: "tracker" };
let stopping = false;

async function handle(record) {
  console.log(`${record.key} ${record.value}`);
}

// Handles the records of one stream, and returns its status.
async function consume(client) {
  const call = client.consume();
  const responses = new PassThrough({ objectMode: true });
  const status = new Promise((resolve) => call.on("status", resolve));
  // The status arrives behind the records, so read ahead without backpressure. The window limits the buffer.
  call.on("data", (response) => responses.writable && responses.write(response));
  call.on("status", () => responses.end());
  call.on("error", () => {}); // The status has the same information.
  call.write({ open });
  // Some proxies report the end of a stream only after the client's next message.
  const heartbeat = setInterval(() => call.write({ done: 0 }), 1000);
  try {
    for await (const response of responses) {
      for (const { record, sequence } of response.records) {
        if (stopping || responses.writableEnded) break;
        if (isGeneratorObject(await handle(record))) throw new TypeError("handle must not be a generator");
        call.write({ done: sequence });
        await setImmediate(); // Lets the acknowledgement leave, and a signal or the status arrive.
      }
      if (stopping) break;
    }
  } finally {
    clearInterval(heartbeat);
    call.end(); // The broker commits and leaves the group.
    await status;
  }
  return status;
}

for (const signal of ["SIGTERM", "SIGINT"]) process.on(signal, () => (stopping = true));
const client = connect("StreamService");
const backoff = new Backoff();
while (!stopping) {
  const ended = await consume(client);
  const message = `${grpc.status[ended.code]}: ${ended.details}`;
  if (isFinal(ended)) throw new Error(message);
  if (ended.code !== grpc.status.OK) {
    console.error(`reconnecting: ${message}`);
    await backoff.wait();
  }
}
client.close();
