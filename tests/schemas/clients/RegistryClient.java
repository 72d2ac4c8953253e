// Confluent's Java client, directly and through Flink's Avro serializers. Arguments: the URLs for writing and for reading.

import java.util.List;
import java.util.Map;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.avro.AvroSchema;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.client.CachedSchemaRegistryClient;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.client.rest.exceptions.RestClientException;
import org.apache.flink.avro.shaded.org.apache.avro.generic.GenericRecordBuilder;
import org.apache.flink.formats.avro.registry.confluent.ConfluentRegistryAvroDeserializationSchema;
import org.apache.flink.formats.avro.registry.confluent.ConfluentRegistryAvroSerializationSchema;

public class RegistryClient {
    static final String SUBJECT = "orders-java-value";

    public static void main(String[] urls) throws Exception {
        var schema = order("long");
        var record = new GenericRecordBuilder(schema.rawSchema()).set("id", 7L).build();
        var serializer = ConfluentRegistryAvroSerializationSchema.forGeneric(SUBJECT, schema.rawSchema(), urls[0], login("app"));
        var deserializer = ConfluentRegistryAvroDeserializationSchema.forGeneric(schema.rawSchema(), urls[1], login("app"));
        expect(record, deserializer.deserialize(serializer.serialize(record)));

        var client = new CachedSchemaRegistryClient(urls[1], 10, login("admin"));
        int id = client.getId(SUBJECT, schema);
        expect(id, client.getLatestSchemaMetadata(SUBJECT).getId());
        expect(1, client.getVersion(SUBJECT, schema));
        expect(List.of(SUBJECT), client.getAllSubjectsById(id));
        expect(List.of(schema), client.getSchemas(SUBJECT, false, true));
        expect(1, client.testCompatibilityVerbose(SUBJECT, order("string")).size());
        try {
            throw new AssertionError("an incompatible schema got id " + client.register(SUBJECT, order("string")));
        } catch (RestClientException rejected) {
            expect(409, rejected.getStatus());
        }
        expect("NONE", client.updateCompatibility(SUBJECT, "NONE"));
        expect("NONE", client.getCompatibility(SUBJECT));
        client.register(SUBJECT, order("string"));
        client.deleteCompatibility(SUBJECT);
        expect("READONLY", client.setMode("READONLY", SUBJECT));
        client.deleteMode(SUBJECT);
        expect(2, client.deleteSchemaVersion(SUBJECT, "2"));
        expect(List.of(1), client.deleteSubject(SUBJECT));
        expect(List.of(1, 2), client.deleteSubject(SUBJECT, true));
    }

    static AvroSchema order(String type) {
        return new AvroSchema("{'type': 'record', 'name': 'Order', 'fields': [{'name': 'id', 'type': '%s'}]}".formatted(type).replace('\'', '"'));
    }

    static Map<String, String> login(String user) {
        String password = System.getenv("REGISTRY_PASSWORD");
        return password.isEmpty() ? Map.of() : Map.of("basic.auth.credentials.source", "USER_INFO", "basic.auth.user.info", user + ":" + password);
    }

    static void expect(Object expected, Object found) {
        if (!expected.equals(found)) {
            throw new AssertionError("expected " + expected + ", found " + found);
        }
    }
}
