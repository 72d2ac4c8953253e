// Works on a queue, one job at a time, until SIGTERM or Ctrl-C.
import { randomUUID } from "node:crypto";
import { promisify } from "node:util";
import { isGeneratorObject } from "node:util/types";
import { connect } from "./broker.mjs";
import { Backoff, isFinal } from "./retry.mjs";

const receive = { queue: "couriers", receiver: `courier-${randomUUID()}`, maxRecords: 1, maxWaitMs: 1000, format: "FETCH_FORMAT_RECORDS" };
const client = connect("QueueService");
let stopping = false;

async function handle(record) {
  console.log(`${record.key} ${record.value}`);
}

// Calling a generator function runs none of its code, so that must not count as success.
async function runHandler(record) {
  if (isGeneratorObject(await handle(record))) throw new TypeError("handle must not be a generator");
}

function call(method, request) {
  return promisify(client[method]).call(client, request, { deadline: Date.now() + 30_000 });
}

async function settle({ token, records: [{ offset }] }, outcome, reason = "") {
  const settlement = { token, firstOffset: offset, lastOffset: offset, outcome, reason };
  try {
    const { failures } = await call("settle", { queue: receive.queue, settlements: [settlement] });
    for (const { error } of failures) console.error(`the job may run again: ${error}`);
  } catch (error) {
    console.error(`the job may run again: ${error.message}`);
  }
}

// Extends the lease while the job runs, unless the job blocks the event loop. A job that throws an error is retried.
async function run(leased, leaseMs) {
  const extending = setInterval(() => settle(leased, "OUTCOME_EXTEND"), leaseMs / 3);
  try {
    await runHandler(leased.records[0].record).finally(() => clearInterval(extending));
    await settle(leased, "OUTCOME_ACCEPT");
  } catch (error) {
    console.error("the job failed:", error);
    await settle(leased, "OUTCOME_RELEASE", String(error));
  }
}

for (const signal of ["SIGTERM", "SIGINT"]) process.on(signal, () => (stopping = true));
const backoff = new Backoff();
while (!stopping) {
  try {
    const response = await call("receive", receive);
    for (const leased of response.leased) await run(leased, response.leaseMs);
  } catch (error) {
    if (isFinal(error)) throw error;
    console.error(`reconnecting: ${error.message}`);
    await backoff.wait();
  }
}
client.close();
