// KafkaJS's registry client, in all three formats. Arguments: the URLs for writing and for reading.
const assert = require("node:assert/strict");
const { SchemaRegistry } = require("@kafkajs/confluent-schema-registry");

const password = process.env.REGISTRY_PASSWORD;
const [writer, reader] = process.argv.slice(2).map((host) => new SchemaRegistry({ host, auth: password ? { username: "app", password } : undefined }));

const schemas = {
  AVRO: (type) => JSON.stringify({ type: "record", namespace: "shop", name: "Order", fields: [{ name: "id", type }] }),
  JSON: (type) => JSON.stringify({ type: "object", properties: { id: { type } } }),
  PROTOBUF: (type) => `syntax = "proto3"; package shop; message Order { ${type === "string" ? type : "bool"} id = 1; }`,
};

async function main() {
  for (const [type, text] of Object.entries(schemas)) {
    const [schema, subject] = [{ type, schema: text("string") }, `orders-js-${type}-value`];
    const { id } = await writer.register(schema, { subject });
    assert.equal((await reader.decode(await writer.encode(id, { id: "seven" }))).id, "seven");
    assert.equal(await reader.getLatestSchemaId(subject), id);
    assert.equal(await reader.getRegistryIdBySchema(subject, schema), id);
    assert.equal((await reader.register(schema, { subject })).id, id);
    await assert.rejects(writer.register({ type, schema: text("boolean") }, { subject }), { status: 409 });
  }
  // By default, the subject is the record's name.
  const { id } = await writer.register({ type: "AVRO", schema: schemas.AVRO("string") });
  assert.equal(await reader.getRegistryId("shop.Order", 1), id);
}

main();
