import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** A share group on Kafka or on Caudal, through the Java client. */
final class ShareGroup implements WorkQueue {
    private final String brokers, topic;
    private final boolean isCaudal;
    private final Admin admin;
    private final KafkaProducer<byte[], byte[]> producer;
    private String group;

    ShareGroup(Order order) throws Exception {
        brokers = order.text("ports").replaceAll("\\d+", "127.0.0.1:$0");
        topic = order.text("topic");
        isCaudal = order.text("system").equals("caudal");
        admin = Admin.create(Map.of("bootstrap.servers", brokers));
        admin.createTopics(List.of(new NewTopic(topic, 1, (short) order.number("replicas")))).all().get();
        producer = new KafkaProducer<>(Map.of("bootstrap.servers", brokers), new ByteArraySerializer(), new ByteArraySerializer());
        // Waits for the leader, so that no later batch can overtake a rejected first one.
        produce(1);
    }

    @Override
    public void produce(int records) throws Exception {
        for (int n = 1; n < records; n++) producer.send(new ProducerRecord<>(topic, VALUE));
        var last = producer.send(new ProducerRecord<>(topic, VALUE));
        producer.flush();
        last.get();
    }

    @Override
    public void newGroup() throws Exception {
        group = "group-" + System.nanoTime();
        var settings = List.of(set("share.auto.offset.reset", "earliest"), set("share.record.lock.duration.ms", "60000"));
        admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, group), settings)).all().get();
    }

    private static AlterConfigOp set(String key, String value) {
        return new AlterConfigOp(new ConfigEntry(key, value), AlterConfigOp.OpType.SET);
    }

    @Override
    public Worker worker(int batch, boolean exact) {
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", brokers, "group.id", group, "max.poll.records", batch, "receive.buffer.bytes", -1, "enable.metrics.push", false,
            "share.acknowledgement.mode", "explicit", "share.acquire.mode", exact ? "record_limit" : "batch_optimized");
        var consumer = new KafkaShareConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        consumer.subscribe(List.of(topic));
        return new Worker() {
            private ConsumerRecords<byte[], byte[]> records;

            @Override
            public int receive() {
                records = consumer.poll(Duration.ofMillis(200));
                return records.count();
            }

            @Override
            public boolean acknowledge(boolean confirm) {
                records.forEach(consumer::acknowledge);
                return !confirm || consumer.commitSync(Duration.ofSeconds(15)).values().stream().allMatch(Optional::isEmpty);
            }

            @Override
            public void close() {
                consumer.close(Duration.ofSeconds(1));
            }
        };
    }

    /** Kafka keeps its locks at the partition's leader. */
    @Override
    public int leaseKeeper() throws Exception {
        if (isCaudal) return admin.describeShareGroups(List.of(group)).all().get().get(group).coordinator().port();
        return admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions().get(0).leader().port();
    }
}
