import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.function.LongConsumer;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.ListShareGroupOffsetsSpec;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.GroupIdNotFoundException;
import org.apache.kafka.common.errors.GroupNotEmptyException;
import org.apache.kafka.common.errors.WakeupException;
import org.apache.kafka.common.serialization.ByteBufferDeserializer;

/** A share group of Kafka or Caudal, with the name of its topic. */
final class ShareGroup implements JobQueue {
    private final KafkaTopic topic;
    private final String name;
    private final int take;
    private final boolean hasStrictLimit, onlyPolls;
    private final KafkaProducer<byte[], byte[]> producer;

    ShareGroup(KafkaTopic topic, Order order) throws Exception {
        this.topic = topic;
        name = topic.name();
        take = order.number("take");
        // By default, Kafka hands out whole batches. That is cheaper, but a worker could not take a single job.
        hasStrictLimit = take == 1 || order.number("strict-limit") == 1;
        onlyPolls = order.number("only-poll") == 1;
        var earliest = new AlterConfigOp(new ConfigEntry("share.auto.offset.reset", "earliest"), AlterConfigOp.OpType.SET);
        topic.admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, name), List.of(earliest))).all().get();
        producer = topic.producer(order);
    }

    @Override
    public int partitions() {
        return topic.partitions;
    }

    @Override
    public void send(int partition, byte[] value) {
        producer.send(new ProducerRecord<>(name, partition, null, value));
    }

    /** The producer's own thread writes. */
    @Override
    public void flush() {}

    @Override
    public Worker worker() {
        String mode = hasStrictLimit ? "record_limit" : "batch_optimized";
        var settings = topic.client(Map.of("group.id", name, "max.poll.records", Integer.toString(take), "share.acquire.mode", mode));
        var consumer = new KafkaShareConsumer<>(settings, new ByteBufferDeserializer(), new ByteBufferDeserializer());
        consumer.subscribe(List.of(name));
        return new Worker() {
            @Override
            public void take(LongConsumer ids) {
                try {
                    for (var job : consumer.poll(Duration.ofSeconds(5))) ids.accept(job.value().getLong(job.value().position()));
                } catch (WakeupException expected) {
                    // The run has ended.
                }
            }

            @Override
            public void acknowledge() {
                if (onlyPolls) return;
                for (var error : consumer.commitSync().values()) {
                    if (error.isPresent()) throw error.get();
                }
            }

            @Override
            public void wakeUp() {
                consumer.wakeup();
            }

            @Override
            public void close() {
                consumer.close();
            }
        };
    }

    @Override
    public boolean hasWorkers(int count) throws Exception {
        try {
            var members = topic.admin.describeShareGroups(List.of(name)).all().get().get(name).members();
            return members.stream().filter(member -> !member.assignment().topicPartitions().isEmpty()).count() == count;
        } catch (ExecutionException failure) {
            if (failure.getCause() instanceof GroupIdNotFoundException) return false;
            throw failure;
        }
    }

    @Override
    public long unfinished() throws Exception {
        var offsets = topic.admin.listShareGroupOffsets(Map.of(name, new ListShareGroupOffsetsSpec())).all().get().get(name);
        return offsets.values().stream().mapToLong(partition -> partition.lag().orElseThrow()).sum();
    }

    @Override
    public void delete() throws Exception {
        producer.close();
        try {
            topic.admin.deleteShareGroups(List.of(name)).all().get();
        } catch (ExecutionException failure) {
            // A member whose last heartbeat was lost stays until its session expires, which does not affect the result.
            if (!(failure.getCause() instanceof GroupNotEmptyException)) throw failure;
        }
    }
}
