// The driver of the AWS SDK for Java, whose asynchronous client uses HTTP/2 and CBOR: see sdks.py.

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.net.URI;
import java.time.Instant;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import software.amazon.awssdk.core.SdkBytes;
import software.amazon.awssdk.core.SdkField;
import software.amazon.awssdk.core.SdkPojo;
import software.amazon.awssdk.core.traits.ListTrait;
import software.amazon.awssdk.services.kinesis.KinesisAsyncClient;
import software.amazon.awssdk.services.kinesis.model.KinesisException;
import software.amazon.awssdk.services.kinesis.model.SubscribeToShardEvent;
import software.amazon.awssdk.services.kinesis.model.SubscribeToShardRequest;
import software.amazon.awssdk.services.kinesis.model.SubscribeToShardResponseHandler;
import software.amazon.awssdk.utils.StringUtils;
import software.amazon.awssdk.utils.builder.Buildable;

public class SdkDriver {
    static final ObjectMapper JSON = new ObjectMapper();

    static Object build(SdkPojo builder, JsonNode json) {
        for (SdkField<?> field : builder.sdkFields()) {
            if (json.has(field.memberName())) field.set(builder, decode(field, json.get(field.memberName())));
        }
        return ((Buildable) builder).build();
    }

    static Object decode(SdkField<?> field, JsonNode json) {
        Class<?> type = field.marshallingType().getTargetClass();
        if (type == SdkPojo.class) return build(field.constructor().get(), json);
        if (type == SdkBytes.class) return SdkBytes.fromUtf8String(json.asText());
        if (type == Instant.class) return Instant.ofEpochMilli(Math.round(json.asDouble() * 1000));
        if (type != List.class) return JSON.convertValue(json, type);
        List<Object> items = new ArrayList<>();
        json.forEach(item -> items.add(decode(field.getTrait(ListTrait.class).memberFieldInfo(), item)));
        return items;
    }

    static Object encode(Object value) {
        if (value instanceof SdkBytes data) return data.asUtf8String();
        if (value instanceof Instant time) return time.toEpochMilli() / 1000.0;
        if (value instanceof List<?> items) return items.stream().map(SdkDriver::encode).toList();
        if (!(value instanceof SdkPojo object)) return value;
        Map<String, Object> fields = new HashMap<>();
        object.sdkFields().forEach(field -> fields.put(field.memberName(), encode(field.getValueOrDefault(object))));
        return fields;
    }

    static CompletableFuture<?> call(KinesisAsyncClient client, String operation, JsonNode json) throws Exception {
        Class<?> type = Class.forName(KinesisException.class.getPackageName() + "." + operation + "Request");
        Object request = build((SdkPojo) type.getMethod("builder").invoke(null), json);
        if (!(request instanceof SubscribeToShardRequest subscription)) {
            return (CompletableFuture<?>) KinesisAsyncClient.class.getMethod(StringUtils.uncapitalize(operation), type).invoke(client, request);
        }
        var first = new CompletableFuture<SubscribeToShardEvent>();
        var handler = SubscribeToShardResponseHandler.builder().subscriber(message -> {
            if (message instanceof SubscribeToShardEvent event && !event.records().isEmpty()) first.complete(event);
        });
        return CompletableFuture.anyOf(first, client.subscribeToShard(subscription, handler.build()));
    }

    public static void main(String[] arguments) throws Exception {
        var client = KinesisAsyncClient.builder().endpointOverride(URI.create(arguments[0])).build();
        for (var lines = new Scanner(System.in); lines.hasNextLine(); ) {
            JsonNode line = JSON.readTree(lines.nextLine());
            Object response;
            try {
                response = encode(call(client, line.get(0).asText(), line.get(1)).get());
            } catch (ExecutionException failure) {
                Throwable cause = failure.getCause();
                int status = cause instanceof KinesisException rejected ? rejected.statusCode() : 0;
                response = Map.of("Failed", List.of(status, cause.getClass().getSimpleName(), cause.toString()));
            }
            System.out.println(JSON.writeValueAsString(response));
        }
    }
}
