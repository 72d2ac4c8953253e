import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.RecordsToDelete;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The Java clients of migration.py. The arguments are the bootstrap servers, a command, and its arguments. */
public class MigratedClients {
    private static volatile boolean stopping;

    public static void main(String[] arguments) throws Exception {
        String servers = arguments[0];
        List<String> rest = List.of(arguments).subList(2, arguments.length);
        switch (arguments[1]) {
            case "consume" -> consume(servers, rest.get(0), rest.get(1), rest.get(2));
            case "relay" -> relay(servers, rest.get(0), rest.get(1));
            default -> administer(servers, arguments[1], rest.get(0), Integer.parseInt(rest.get(1)), rest.subList(2, rest.size()));
        }
    }

    private static void administer(String servers, String command, String topic, int number, List<String> settings) throws Exception {
        Map<String, String> configs = new HashMap<>();
        settings.forEach(setting -> configs.put(setting.split("=")[0], setting.split("=")[1]));
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", servers))) {
            var done = switch (command) {
                case "create" -> admin.createTopics(List.of(new NewTopic(topic, number, (short) 1).configs(configs))).all();
                case "grow" -> admin.createPartitions(Map.of(topic, NewPartitions.increaseTo(number))).all();
                case "trim" -> admin.deleteRecords(Map.of(new TopicPartition(topic, 0), RecordsToDelete.beforeOffset(number))).all();
                default -> throw new IllegalArgumentException(command);
            };
            done.get();
        }
    }

    /** Also lets SIGTERM wait until the main thread has finished its current step. */
    private static KafkaConsumer<String, String> consumer(String servers, String group, String protocol) {
        Thread main = Thread.currentThread();
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            stopping = true;
            try {
                main.join();
            } catch (InterruptedException interrupted) {
                Thread.currentThread().interrupt();
            }
        }));
        Map<String, Object> settings = Map.of("bootstrap.servers", servers, "group.id", group, "group.protocol", protocol,
                "enable.auto.commit", false, "auto.offset.reset", "earliest", "isolation.level", "read_committed");
        return new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    }

    /** Prints each record as tests/faults/librdkafka_client.py does, and then commits it. */
    private static void consume(String servers, String group, String protocol, String topic) {
        try (var consumer = consumer(servers, group, protocol)) {
            consumer.subscribe(List.of(topic));
            while (!stopping) {
                var records = consumer.poll(Duration.ofMillis(200));
                records.forEach(one -> System.out.println("handle\t0\t" + one.partition() + "\t" + one.offset() + "\t" + one.value() + "\t."));
                if (!records.isEmpty()) {
                    consumer.commitSync();
                }
            }
        }
    }

    /** Copies each record exactly once. It aborts a transaction before every third one, and another at the end. */
    private static void relay(String servers, String from, String to) {
        Map<String, Object> settings = Map.of("bootstrap.servers", servers, "transactional.id", "relay", "compression.type", "zstd");
        try (var consumer = consumer(servers, "relay", "classic");
                var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            producer.initTransactions();
            List<TopicPartition> partitions = new ArrayList<>();
            consumer.partitionsFor(from).forEach(partition -> partitions.add(new TopicPartition(from, partition.partition())));
            consumer.assign(partitions);
            for (int count = 0; !stopping; ) {
                var records = consumer.poll(Duration.ofMillis(200));
                if (records.isEmpty()) {
                    continue;
                }
                if (count++ % 3 == 0) {
                    abort(producer, to);
                }
                producer.beginTransaction();
                records.forEach(record -> producer.send(new ProducerRecord<>(to, record.key(), record.value())));
                producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
                producer.commitTransaction();
            }
            abort(producer, to);
        }
    }

    private static void abort(KafkaProducer<String, String> producer, String topic) {
        producer.beginTransaction();
        producer.partitionsFor(topic).forEach(one -> producer.send(new ProducerRecord<>(topic, one.partition(), "aborted", "aborted")));
        producer.flush();
        producer.abortTransaction();
    }
}
