// The driver of the AWS SDK for JavaScript: see sdks.py.
const readline = require("node:readline");
const kinesis = require("@aws-sdk/client-kinesis");

const client = new kinesis.KinesisClient({ endpoint: new URL(process.argv[2]).origin });

function decode(name, value) {
  if (name === "Data") return Buffer.from(value);
  return name === "Timestamp" ? new Date(Math.round(value * 1000)) : value;
}

function encode(name, value) {
  if (name === "Data") return Buffer.from(this[name]).toString();
  return this[name] instanceof Date ? this[name] / 1000 : value;
}

async function call(operation, request) {
  const response = await client.send(new kinesis[`${operation}Command`](request));
  for await (const { SubscribeToShardEvent: event } of response.EventStream ?? []) {
    if (event.Records.length > 0) return event;
  }
  return response;
}

function failed(error) {
  return { Failed: [error.$fault ? error.$metadata.httpStatusCode : 0, error.name, error.message] };
}

async function main() {
  for await (const line of readline.createInterface({ input: process.stdin })) {
    console.log(JSON.stringify(await call(...JSON.parse(line, decode)).catch(failed), encode));
  }
}

main();
