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

function settlement({ token, records: [{ offset }] }, outcome, reason = "") {
  return { token, firstOffset: offset, lastOffset: offset, outcome, reason };
}

function report({ failures }) {
  for (const { error } of failures) console.error(`the job may run again: ${error}`);
}

// Returns the settlements if the call fails.
async function settle(settlements) {
  try {
    if (settlements.length > 0) report(await call("settle", { queue: receive.queue, settlements }));
    return [];
  } catch (error) {
    console.error(`the job may run again: ${error.message}`);
    return settlements;
  }
}

// Extends the lease while the job runs, unless the job blocks the event loop, and returns its outcome. A job that throws an error is retried.
async function run(leased, leaseMs) {
  const extending = setInterval(() => settle([settlement(leased, "OUTCOME_EXTEND")]), leaseMs / 3);
  try {
    await runHandler(leased.records[0].record);
    return settlement(leased, "OUTCOME_ACCEPT");
  } catch (error) {
    console.error("the job failed:", error);
    return settlement(leased, "OUTCOME_RELEASE", String(error));
  } finally {
    clearInterval(extending);
  }
}

for (const signal of ["SIGTERM", "SIGINT"]) process.on(signal, () => (stopping = true));
const backoff = new Backoff();
let outcomes = [];
while (!stopping) {
  try {
    // The last job's outcome travels with the request for the next job, which then does not wait.
    const response = await call("receive", { ...receive, settlements: outcomes });
    report(response);
    outcomes = [];
    for (const leased of response.leased) outcomes.push(await run(leased, response.leaseMs));
  } catch (error) {
    outcomes = await settle(outcomes);
    if (isFinal(error)) throw error;
    console.error(`reconnecting: ${error.message}`);
    await backoff.wait();
  }
}
await settle(outcomes);
client.close();
