// Java's share consumer: two workers share one partition, and accept, release, renew or reject each record.
//
//     Shared.java HOST:PORT[,HOST:PORT...] [QUEUE [PID]]
//
// Without QUEUE it creates a topic and a share group. QUEUE is an existing queue on an empty topic of the same name.
// PID is a broker that is killed when half of the records are handled.

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.ListShareGroupOffsetsSpec;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class Shared {
    static final int RECORDS = 400;
    static final long PATIENCE_S = 90;

    /** The values that the workers have finished, and those for which the broker has confirmed it. */
    static final Set<String> handled = ConcurrentHashMap.newKeySet(), confirmed = ConcurrentHashMap.newKeySet();
    static final Set<String> renewed = ConcurrentHashMap.newKeySet();
    static volatile boolean done;

    public static void main(String[] arguments) throws Exception {
        String brokers = arguments[0], name = arguments.length > 1 ? arguments[1] : "shared-" + UUID.randomUUID();
        Optional<ProcessHandle> victim = arguments.length > 2 ? ProcessHandle.of(Long.parseLong(arguments[2])) : Optional.empty();
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", brokers))) {
            if (arguments.length == 1) {
                admin.createTopics(List.of(new NewTopic(name, Optional.of(1), Optional.empty()))).all().get();
                var earliest = new AlterConfigOp(new ConfigEntry("share.auto.offset.reset", "earliest"), AlterConfigOp.OpType.SET);
                admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, name), List.of(earliest))).all().get();
            }
            write(brokers, name);
            Runnable worker = () -> work(brokers, name, victim);
            var first = CompletableFuture.runAsync(worker, task -> new Thread(task).start());
            var second = CompletableFuture.runAsync(worker, task -> new Thread(task).start());
            var ended = CompletableFuture.anyOf(first, second).orTimeout(PATIENCE_S, TimeUnit.SECONDS);
            while (handled.size() < RECORDS || lag(admin, name) > 0) {
                ended.getNow(null);
                Thread.sleep(50);
            }
            done = true;
            CompletableFuture.allOf(first, second).join();
            if (victim.isEmpty() && confirmed.size() < RECORDS) {
                throw new AssertionError("only " + confirmed.size() + " acknowledgements were confirmed");
            }
            System.out.println(RECORDS + " records, handled by Java's share consumer" + (victim.isPresent() ? " while a broker was killed" : ""));
        } finally {
            done = true;
        }
    }

    static void write(String brokers, String topic) {
        Map<String, Object> settings = Map.of("bootstrap.servers", brokers, "compression.type", "lz4");
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            for (int n = 0; n < RECORDS; n++) {
                producer.send(new ProducerRecord<>(topic, Integer.toString(n)));
            }
        }
    }

    static void work(String brokers, String name, Optional<ProcessHandle> victim) {
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", brokers, "group.id", name, "share.acknowledgement.mode", "explicit", "max.poll.records", 20);
        try (var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(name));
            while (!done) {
                List<String> finished = new ArrayList<>();
                for (var record : consumer.poll(Duration.ofMillis(100))) {
                    AcknowledgeType outcome = handle(record);
                    consumer.acknowledge(record, outcome);
                    if (outcome == AcknowledgeType.ACCEPT || outcome == AcknowledgeType.REJECT) {
                        finished.add(record.value());
                    }
                }
                handled.addAll(finished);
                if (handled.size() >= RECORDS / 2) {
                    victim.ifPresent(ProcessHandle::destroyForcibly);
                }
                var results = consumer.commitSync();
                if (!results.isEmpty() && results.values().stream().allMatch(Optional::isEmpty)) {
                    confirmed.addAll(finished);
                }
            }
        }
    }

    static AcknowledgeType handle(ConsumerRecord<String, String> record) {
        if (confirmed.contains(record.value())) {
            throw new AssertionError("record " + record.value() + " was delivered after its acknowledgement was confirmed");
        }
        return switch (Integer.parseInt(record.value()) % 100) {
            case 1 -> record.deliveryCount().orElseThrow() == 1 ? AcknowledgeType.RELEASE : AcknowledgeType.ACCEPT;
            case 2 -> renewed.add(record.value()) ? AcknowledgeType.RENEW : AcknowledgeType.ACCEPT;
            case 3 -> AcknowledgeType.REJECT;
            default -> AcknowledgeType.ACCEPT;
        };
    }

    static long lag(Admin admin, String group) throws Exception {
        var offsets = admin.listShareGroupOffsets(Map.of(group, new ListShareGroupOffsetsSpec())).all().get().get(group);
        return offsets.values().iterator().next().lag().orElse(Long.MAX_VALUE);
    }
}
