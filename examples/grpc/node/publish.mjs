// Publishes two records. Their ids make a retry safe.
import { promisify } from "node:util";
import grpc from "@grpc/grpc-js";
import { connect } from "./broker.mjs";
import { Backoff, isFinal } from "./retry.mjs";

const attempts = 20;
// A false condition and a reused id are final too.
const conflicts = [grpc.status.ABORTED, grpc.status.ALREADY_EXISTS];

async function publish(client, request) {
  const backoff = new Backoff();
  for (let attempt = 1; ; attempt++) {
    try {
      return await promisify(client.publish).call(client, request, { deadline: Date.now() + 30_000 });
    } catch (error) {
      if (attempt === attempts || isFinal(error) || conflicts.includes(error.code)) throw error;
      console.error(`retrying: ${error.message}`);
      await backoff.wait();
    }
  }
}

const client = connect("StreamService");
const records = [
  { id: "scan-1", key: Buffer.from("parcel-17"), value: Buffer.from("packed") },
  { id: "scan-2", key: Buffer.from("parcel-17"), value: Buffer.from("shipped") },
];
const { positions, idsChecked } = await publish(client, { topic: "shipments", records });
if (!idsChecked) throw new Error("the broker stored the records without checking their ids: upgrade it");
for (const { partition, offset } of positions) console.log(`stored at ${partition}@${offset}`);
client.close();
