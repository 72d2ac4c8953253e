// Publishes two records. Their ids make a retry safe.
import { setTimeout } from "node:timers/promises";
import { promisify } from "node:util";
import grpc from "@grpc/grpc-js";
import { connect } from "./broker.mjs";

const attempts = 10;
const temporary = [grpc.status.UNAVAILABLE, grpc.status.DEADLINE_EXCEEDED, grpc.status.RESOURCE_EXHAUSTED];

async function publish(client, request) {
  for (let attempt = 1; ; attempt++) {
    try {
      return await promisify(client.publish).call(client, request, { deadline: Date.now() + 30_000 });
    } catch (error) {
      if (attempt === attempts || !temporary.includes(error.code)) throw error;
      console.error(`retrying: ${error.details}`);
      await setTimeout(1000);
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
