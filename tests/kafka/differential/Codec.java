// Converts between JSON and Kafka's wire format with Kafka's own message classes: one line in, one line out.
//
//   {"api": "Fetch", "version": 12, "request": {...}}   ->  {"bytes": BASE64}, the request with its header
//   {"api": "Fetch", "version": 12, "response": BASE64} ->  {"body": {...}}
//
// A request leaves out the fields that have their default. Fields that its version does not have are ignored.

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.reflect.Method;
import java.lang.reflect.ParameterizedType;
import java.lang.reflect.Type;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.message.ApiMessageType;
import org.apache.kafka.common.message.FetchResponseData;
import org.apache.kafka.common.message.RequestHeaderData;
import org.apache.kafka.common.message.ResponseHeaderData;
import org.apache.kafka.common.protocol.ApiMessage;
import org.apache.kafka.common.protocol.ByteBufferAccessor;
import org.apache.kafka.common.protocol.types.Schema;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.requests.RequestUtils;
import org.apache.kafka.common.utils.Utils;

public class Codec {
    static final ObjectMapper JSON = new ObjectMapper();

    public static void main(String[] arguments) throws Exception {
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        var output = new PrintStream(System.out, true, StandardCharsets.UTF_8);
        for (String line; (line = input.readLine()) != null; ) {
            try {
                output.println(JSON.writeValueAsString(convert(JSON.readTree(line))));
            } catch (Exception error) {
                output.println(JSON.writeValueAsString(Map.of("error", String.valueOf(error.getCause() == null ? error : error.getCause()))));
            }
        }
    }

    static Map<String, Object> convert(JsonNode call) throws Exception {
        String name = call.get("api").asText();
        short version = call.get("version").shortValue();
        var api = Arrays.stream(ApiMessageType.values()).filter(type -> type.name.equals(name)).findAny().orElseThrow();
        if (call.has("request")) {
            var header = new RequestHeaderData().setRequestApiKey(api.apiKey()).setRequestApiVersion(version).setClientId("differential");
            var request = (ApiMessage) value(api.newRequest().getClass(), call.get("request"), version);
            ByteBuffer bytes = RequestUtils.serialize(header, api.requestHeaderVersion(version), request, version);
            return Map.of("bytes", Arrays.copyOf(bytes.array(), bytes.limit()));
        }
        var bytes = new ByteBufferAccessor(ByteBuffer.wrap(call.get("response").binaryValue()));
        new ResponseHeaderData(bytes, api.responseHeaderVersion(version));
        ApiMessage response = api.newResponse();
        response.read(bytes, version);
        if (bytes.remaining() > 0) throw new IllegalStateException(bytes.remaining() + " bytes follow the response");
        Method write = Class.forName(response.getClass().getName() + "JsonConverter").getMethod("write", response.getClass(), short.class);
        var body = (JsonNode) write.invoke(null, response, version);
        if (response instanceof FetchResponseData fetched) addRecords(fetched, body);
        return Map.of("body", body);
    }

    // Kafka's converter leaves the records out.
    static void addRecords(FetchResponseData response, JsonNode body) {
        var partitions = body.findParents("records").iterator();
        for (var topic : response.responses()) {
            for (var partition : topic.partitions()) {
                byte[] records = partition.records() instanceof MemoryRecords memory ? Utils.toArray(memory.buffer()) : null;
                ((ObjectNode) partitions.next()).put("records", records);
            }
        }
    }

    @SuppressWarnings("unchecked")
    static Object value(Type type, JsonNode json, short version) throws Exception {
        if (json.isNull()) return null;
        if (type instanceof ParameterizedType list) {
            List<Object> items = new ArrayList<>();
            for (JsonNode item : json) items.add(value(list.getActualTypeArguments()[0], item, version));
            return items;
        }
        Class<?> target = (Class<?>) type;
        if (target == Uuid.class) return Uuid.fromString(json.asText());
        if (target.isAssignableFrom(MemoryRecords.class)) return MemoryRecords.readableRecords(ByteBuffer.wrap(json.binaryValue()));
        if (!target.getName().startsWith("org.apache.kafka")) return JSON.treeToValue(json, target);
        Object result = target.getConstructor().newInstance();
        if (result instanceof Collection<?> collection) {
            Type element = ((ParameterizedType) target.getGenericSuperclass()).getActualTypeArguments()[0];
            for (JsonNode item : json) ((Collection<Object>) collection).add(value(element, item, version));
            return result;
        }
        Schema schema = ((Schema[]) target.getField("SCHEMAS").get(null))[version];
        for (var field : json.properties()) {
            Method setter = Arrays.stream(target.getMethods()).filter(method -> method.getName().equalsIgnoreCase("set" + field.getKey()))
                .findAny().orElseThrow(() -> new IllegalArgumentException(target.getSimpleName() + " has no " + field.getKey()));
            if (Arrays.stream(schema.fields()).anyMatch(known -> known.def.name.replace("_", "").equalsIgnoreCase(field.getKey()))) {
                setter.invoke(result, value(setter.getGenericParameterTypes()[0], field.getValue(), version));
            }
        }
        return result;
    }
}
