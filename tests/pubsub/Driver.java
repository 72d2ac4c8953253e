// The driver of the Java client: see programs.py.

import com.google.api.core.*;
import com.google.api.gax.core.*;
import com.google.api.gax.grpc.GrpcTransportChannel;
import com.google.api.gax.rpc.*;
import com.google.cloud.pubsub.v1.*;
import com.google.protobuf.ByteString;
import com.google.pubsub.v1.PubsubMessage;
import com.google.pubsub.v1.Subscription;
import io.grpc.ManagedChannelBuilder;
import java.io.*;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Consumer;

public class Driver {
    static final Duration LEASE = Duration.ofSeconds(10);
    static final Map<String, Publisher> publishers = new HashMap<>();
    static String driver, endpoint;
    static TransportChannelProvider channels;
    static CredentialsProvider credentials;

    static void report(String... words) {
        System.out.print(driver + " " + String.join(" ", words).replace('\n', ' ') + "\n");
    }

    static <T> void then(ApiFuture<T> future, Consumer<T> success, Consumer<Throwable> failure) {
        ApiFutures.addCallback(future, new ApiFutureCallback<T>() {
            public void onSuccess(T result) { success.accept(result); }
            public void onFailure(Throwable error) { failure.accept(error); }
        }, Runnable::run);
    }

    static void topic(String name) throws IOException {
        var settings = TopicAdminSettings.newBuilder().setEndpoint(endpoint).setTransportChannelProvider(channels).setCredentialsProvider(credentials);
        try (var admin = TopicAdminClient.create(settings.build())) {
            report("created", admin.createTopic(name).getName());
        }
    }

    static void subscription(String name, String topic) throws IOException {
        var settings = SubscriptionAdminSettings.newBuilder().setEndpoint(endpoint).setTransportChannelProvider(channels).setCredentialsProvider(credentials);
        var subscription = Subscription.newBuilder().setName(name).setTopic(topic)
            .setEnableMessageOrdering(name.contains("ordered")).setEnableExactlyOnceDelivery(name.contains("once"));
        try (var admin = SubscriptionAdminClient.create(settings.build())) {
            report("created", admin.createSubscription(subscription.build()).getName());
        }
    }

    static void publish(String name, String key, String data) throws IOException {
        if (!publishers.containsKey(name)) {
            publishers.put(name, Publisher.newBuilder(name).setEndpoint(endpoint).setChannelProvider(channels).setCredentialsProvider(credentials)
                .setEnableMessageOrdering(true).build());
        }
        var message = PubsubMessage.newBuilder().setData(ByteString.copyFromUtf8(data)).setOrderingKey(key).putAttributes("copy", data).build();
        then(publishers.get(name).publish(message), id -> report("published", name, id, data), error -> report("failed", name, error.toString()));
    }

    static void subscribe(String name) {
        Set<String> nacked = ConcurrentHashMap.newKeySet();
        MessageReceiverWithAckResponse receiver = (message, reply) -> {
            String id = message.getMessageId(), data = message.getData().toStringUtf8();
            boolean nack = data.endsWith("!") && nacked.add(data);
            report(nack ? "nack" : "ack", name, id, message.getOrderingKey(), data, message.getAttributesOrDefault("copy", ""));
            if (nack) {
                reply.nack();
            } else {
                then(reply.ack(), response -> {
                    if (response == AckResponse.SUCCESSFUL) report("confirmed", name, id);
                }, Throwable::printStackTrace);
            }
        };
        var subscriber = Subscriber.newBuilder(name, receiver).setEndpoint(endpoint).setChannelProvider(channels).setCredentialsProvider(credentials)
            .setMinDurationPerAckExtensionDuration(LEASE).setMaxDurationPerAckExtensionDuration(LEASE.plusSeconds(1)).build();
        subscriber.addListener(new ApiService.Listener() {
            public void failed(ApiService.State from, Throwable error) { report("failed", name, error.toString()); }
            public void terminated(ApiService.State from) { report("failed", name, "terminated"); }
        }, Runnable::run);
        subscriber.startAsync();
    }

    public static void main(String[] arguments) throws IOException {
        driver = arguments[0];
        endpoint = arguments[1];
        // This library does not read the emulator setting: its users pass a plaintext channel.
        if (System.getenv("PUBSUB_EMULATOR_HOST") != null) {
            // An error lists each failed ack ID in its metadata, which gRPC limits to 8 KiB by default.
            var channel = ManagedChannelBuilder.forTarget(endpoint).usePlaintext().maxInboundMetadataSize(4 << 20).build();
            channels = FixedTransportChannelProvider.create(GrpcTransportChannel.create(channel));
            credentials = NoCredentialsProvider.create();
        } else {
            channels = TopicAdminSettings.defaultGrpcTransportProviderBuilder().setEndpoint(endpoint).setMaxInboundMetadataSize(4 << 20).build();
            credentials = TopicAdminSettings.defaultCredentialsProviderBuilder().build();
        }
        var lines = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = lines.readLine()) != null; ) {
            String[] words = line.split(" ");
            try {
                switch (words[0]) {
                    case "topic" -> topic(words[1]);
                    case "subscription" -> subscription(words[1], words[2]);
                    case "publish" -> publish(words[1], words[2], words[3]);
                    case "subscribe" -> subscribe(words[1]);
                    default -> throw new IllegalArgumentException("unknown command: " + line);
                }
            } catch (ApiException error) {
                report("failed", words[1], error.toString());
            }
        }
    }
}
