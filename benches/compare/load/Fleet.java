import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicIntegerArray;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicLongArray;
import java.util.concurrent.locks.LockSupport;
import java.util.function.LongSupplier;
import java.util.stream.IntStream;
import org.HdrHistogram.Histogram;
import org.apache.kafka.clients.consumer.CloseOptions;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.Callback;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;

/** One run of `caudal bench group` with Kafka's Java client: the same phases, schedule, checks and JSON. Times are in nanoseconds. */
final class Fleet {
    private static final long MILLISECOND = 1_000_000, SECOND = 1000 * MILLISECOND;
    private static final long OVERTIME = 500 * MILLISECOND, STALL_TIMEOUT = 30 * SECOND;
    private static final Duration POLL_TIMEOUT = Duration.ofMillis(50);
    private static final int KEYS = 10_000, BURST = 256;

    private final KafkaTopic topic;
    private final Order order;
    private final byte[][] values;
    private final long rate, warmUp;
    /** Sequence numbers: first a record for each partition and the backlog, then the warm-up, then the measured records. */
    private final long firstScheduled, firstMeasured, end;
    private final Ledger group, catchUp;
    private final AtomicIntegerArray assigned;
    private final Histogram latencies = new Histogram(3);
    private final List<Thread> readers = new ArrayList<>();
    private volatile long origin;
    private volatile boolean stopped;
    private volatile Throwable failure;
    private final Callback onAcknowledgement = (metadata, error) -> {
        if (error != null) failure = error;
    };
    private long sent;

    Fleet(KafkaTopic topic, Order order, byte[][] values) {
        this.topic = topic;
        this.order = order;
        this.values = values;
        rate = order.number("rate");
        warmUp = order.number("warm-up-ms") * MILLISECOND;
        firstScheduled = topic.partitions + order.number("backlog");
        firstMeasured = dueBefore(warmUp);
        end = dueBefore(warmUp + order.number("ms") * MILLISECOND);
        group = new Ledger();
        catchUp = new Ledger();
        assigned = new AtomicIntegerArray(order.number("consumers"));
    }

    String run() throws Exception {
        // Frequent heartbeats shorten the first rebalance.
        var membership = Map.of("group.id", topic.name(), "auto.offset.reset", "earliest", "heartbeat.interval.ms", "500");
        var members = IntStream.range(0, assigned.length()).mapToObj(number -> topic.consumer(order, membership)).toList();
        IntStream.range(0, members.size()).forEach(number -> start(() -> member(members.get(number), number)));
        var extra = order.number("backlog") > 0 ? topic.consumer(order, Map.of()) : null;
        long startedMs, elapsed;
        try (var producer = topic.producer(order)) {
            // One batch for each partition: a pipeline could overtake a first batch that a new leader has rejected.
            sendUntil(producer, topic.partitions);
            drain(producer, group);
            waitFor("members with an even share of the partitions", this::balancedMembers, members.size());
            while (sent < firstScheduled) sendUntil(producer, Math.min(firstScheduled, sent + BURST));
            drain(producer, group);
            origin = System.nanoTime();
            startedMs = System.currentTimeMillis() + warmUp / MILLISECOND;
            if (extra != null) start(() -> catchUp(extra));
            followSchedule(producer);
            drain(producer, group);
            elapsed = Math.max(0, now() - warmUp);
            if (extra != null) drain(producer, catchUp);
        }
        stopped = true;
        for (var reader : readers) reader.join();
        checkFailure();
        return """
            {"records":%s,"scheduled":%s,"seconds":%s,"started_ms":%s,"latency_us":{"p50":%s,"p99":%s,"p999":%s}}"""
            .formatted(latencies.getTotalCount(), end - firstMeasured, elapsed / 1e9, startedMs,
                latencies.getValueAtPercentile(50), latencies.getValueAtPercentile(99), latencies.getValueAtPercentile(99.9));
    }

    private void followSchedule(KafkaProducer<byte[], byte[]> producer) {
        long deadline = timeOf(end) + OVERTIME;
        for (long now = 0; sent < end && now < deadline; ) {
            now = now();
            long due = Math.min(end, dueBefore(now));
            sendUntil(producer, Math.min(due, sent + BURST));
            if (sent == due) LockSupport.parkNanos((now / MILLISECOND + 1) * MILLISECOND - now());
        }
    }

    private void sendUntil(KafkaProducer<byte[], byte[]> producer, long until) {
        var key = ByteBuffer.allocate(Long.BYTES);
        for (; sent < until; sent++) {
            byte[] value = ByteBuffer.wrap(values[(int) (sent % values.length)]).putLong(sent).array();
            Integer partition = sent < topic.partitions ? Integer.valueOf((int) sent) : null;
            producer.send(new ProducerRecord<>(topic.name(), partition, key.putLong(0, sent % KEYS).array(), value), onAcknowledgement);
        }
    }

    private void member(KafkaConsumer<ByteBuffer, ByteBuffer> consumer, int number) {
        var own = new Histogram(3);
        consumer.subscribe(List.of(topic.name()));
        while (!stopped) {
            poll(consumer, own);
            if (origin == 0) assigned.set(number, consumer.assignment().size());
        }
        synchronized (latencies) {
            latencies.add(own);
        }
        consumer.close(CloseOptions.timeout(POLL_TIMEOUT));
    }

    private void poll(KafkaConsumer<ByteBuffer, ByteBuffer> consumer, Histogram own) {
        var records = consumer.poll(POLL_TIMEOUT);
        long now = now();
        for (var record : records) {
            long sequence = group.verify(record), latency = now - timeOf(sequence);
            if (sequence < firstMeasured) continue;
            own.recordValue(latency / 1000);
        }
    }

    private void catchUp(KafkaConsumer<ByteBuffer, ByteBuffer> consumer) {
        var partitions = IntStream.range(0, topic.partitions).mapToObj(number -> new TopicPartition(topic.name(), number)).toList();
        while (now() < warmUp) LockSupport.parkNanos(warmUp - now());
        consumer.assign(partitions);
        partitions.forEach(partition -> consumer.seek(partition, 0));
        while (!stopped) consumer.poll(POLL_TIMEOUT).forEach(catchUp::verify);
        consumer.close(CloseOptions.timeout(Duration.ZERO));
    }

    private long balancedMembers() {
        return IntStream.range(0, assigned.length()).filter(number -> assigned.get(number) == topic.partitions / assigned.length()).count();
    }

    private void start(Runnable work) {
        var reader = new Thread(work, "reader");
        reader.setUncaughtExceptionHandler((thread, error) -> failure = error);
        readers.add(reader);
        reader.start();
    }

    private void drain(KafkaProducer<byte[], byte[]> producer, Ledger ledger) throws InterruptedException {
        producer.flush();
        waitFor("consumed records", ledger.records::get, sent);
    }

    private void waitFor(String what, LongSupplier count, long expected) throws InterruptedException {
        for (long previous = -1, progressed = 0, latest; (latest = count.getAsLong()) != expected; previous = latest) {
            checkFailure();
            if (latest != previous) progressed = now();
            if (now() - progressed > STALL_TIMEOUT) throw new IllegalStateException(what + ": " + latest + " instead of " + expected);
            Thread.sleep(2);
        }
    }

    private void checkFailure() {
        if (failure != null) throw new IllegalStateException("a client failed", failure);
    }

    private long now() {
        return System.nanoTime() - origin;
    }

    private long dueBefore(long time) {
        return firstScheduled + (Math.max(0, time) * rate + SECOND - 1) / SECOND;
    }

    private long timeOf(long sequence) {
        return (sequence - firstScheduled) * SECOND / rate;
    }

    /** What the group or the extra consumer has received. */
    private final class Ledger {
        final AtomicLong records = new AtomicLong();
        private final AtomicLongArray next = new AtomicLongArray(topic.partitions);

        /** Returns the record's sequence number. */
        long verify(ConsumerRecord<ByteBuffer, ByteBuffer> record) {
            long sequence = record.value().getLong();
            boolean intact = record.value().equals(ByteBuffer.wrap(values[(int) (sequence % values.length)]).position(Long.BYTES));
            if (!intact || next.getAndSet(record.partition(), sequence + 1) > sequence) {
                throw new IllegalStateException("changed, duplicated or out of order: " + record);
            }
            records.incrementAndGet();
            return sequence;
        }
    }
}
