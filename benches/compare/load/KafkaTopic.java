import java.net.URI;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.Semaphore;
import java.util.function.LongConsumer;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.CloseOptions;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.Callback;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.UnknownTopicOrPartitionException;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.serialization.ByteBufferDeserializer;

/** A topic of Kafka or Caudal, through Kafka's Java client. Keys that begin with `topic:`, `producer:` or `consumer:` are Kafka's. */
final class KafkaTopic implements Topic {
    final int partitions;
    private final int port;
    private final Properties security = new Properties();
    private final TopicPartition partition;
    final Admin admin;

    KafkaTopic(Order order) throws Exception {
        port = order.number("port");
        partitions = Math.max(1, order.number("partitions"));
        if (!order.text("security").isEmpty()) {
            try (var file = Files.newBufferedReader(Path.of(URI.create(order.text("security"))))) {
                security.load(file);
            }
        }
        partition = new TopicPartition(order.text("topic"), 0);
        admin = Admin.create(client(Map.of("retry.backoff.ms", "10")));
        var topic = new NewTopic(partition.topic(), partitions, (short) order.number("replicas")).configs(settings(order, "topic:"));
        admin.createTopics(List.of(topic)).all().get();
        // Waits for the leader.
        try (var producer = producer(Map.of("retry.backoff.ms", "10"))) {
            producer.partitionsFor(partition.topic());
        }
        stored();
    }

    @Override
    public Writer writer(Order order) throws Exception {
        var producer = producer(order);
        var window = new Semaphore(order.number("window"));
        Callback release = order.number("window") == 0 ? null : (metadata, failure) -> window.release();
        return new Writer() {
            private Future<?> last;

            @Override
            public void send(byte[] value) throws InterruptedException {
                if (release != null) window.acquire();
                last = producer.send(new ProducerRecord<>(partition.topic(), 0, null, value), release);
            }

            /** The producer's own thread writes. */
            @Override
            public void flush() {}

            @Override
            public void drain() throws Exception {
                last.get();
            }

            @Override
            public void close() {
                producer.close();
            }
        };
    }

    @Override
    public Reader reader(Order order, boolean follows) {
        var consumer = consumer(order, Map.of());
        consumer.assign(List.of(partition));
        consumer.seekToBeginning(List.of(partition));
        consumer.position(partition);
        return new Reader() {
            @Override
            public int read(LongConsumer stamps) {
                var records = consumer.poll(Duration.ofSeconds(1));
                for (var record : records) {
                    ByteBuffer value = record.value();
                    stamps.accept(value.getLong(value.position()));
                }
                return records.count();
            }

            @Override
            public void close() {
                consumer.close(CloseOptions.timeout(Duration.ZERO));
            }
        };
    }

    @Override
    public JobQueue queue(Order order) throws Exception {
        return new ShareGroup(this, order);
    }

    @Override
    public long stored() throws Exception {
        for (int attempt = 1; ; attempt++) {
            try {
                return admin.listOffsets(Map.of(partition, OffsetSpec.latest())).partitionResult(partition).get().offset();
            } catch (ExecutionException failure) {
                // A busy broker learns of a new topic later than the others.
                if (attempt == 200 || !(failure.getCause() instanceof UnknownTopicOrPartitionException)) throw failure;
                Thread.sleep(100);
            }
        }
    }

    @Override
    public void delete() throws Exception {
        admin.deleteTopics(List.of(partition.topic())).all().get();
        admin.close();
    }

    String name() {
        return partition.topic();
    }

    KafkaConsumer<ByteBuffer, ByteBuffer> consumer(Order order, Map<String, String> more) {
        var settings = client(settings(order, "consumer:"));
        settings.putAll(more);
        // Unlike arrays, these values are not copied.
        var bytes = new ByteBufferDeserializer();
        return new KafkaConsumer<>(settings, bytes, bytes);
    }

    KafkaProducer<byte[], byte[]> producer(Order order) {
        return producer(settings(order, "producer:"));
    }

    KafkaProducer<byte[], byte[]> producer(Map<String, String> settings) {
        return new KafkaProducer<>(client(settings), new ByteArraySerializer(), new ByteArraySerializer());
    }

    Map<String, Object> client(Map<String, String> settings) {
        Map<String, Object> all = new HashMap<>(settings);
        security.forEach((key, value) -> all.put((String) key, value));
        all.put("bootstrap.servers", "127.0.0.1:" + port);
        return all;
    }

    static Map<String, String> settings(Order order, String prefix) {
        Map<String, String> settings = new HashMap<>();
        order.values().forEach((key, value) -> {
            if (key.startsWith(prefix)) settings.put(key.substring(prefix.length()), value);
        });
        return settings;
    }
}
