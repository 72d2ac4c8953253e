import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.LongStream;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;

/** The workloads of transactional producers. */
final class Transactions {
    private static final int RECORDS = 10;
    private static final ExecutorService THREADS = Executors.newCachedThreadPool();

    private final KafkaTopic topic;
    private final Order order;
    private final byte[] value;
    private final long nanos;
    private final AtomicLong sent = new AtomicLong(), acknowledged = new AtomicLong(), lastCommit = new AtomicLong(Long.MIN_VALUE);
    private long began, beganMillis;

    Transactions(KafkaTopic topic, Order order) {
        this.topic = topic;
        this.order = order;
        value = new byte[order.number("size")];
        nanos = Load.nanos(order);
    }

    /** Has written once, so that connections and metadata are not measured. Without an id it is only idempotent. */
    private KafkaProducer<byte[], byte[]> producer(String id) {
        var settings = KafkaTopic.settings(order, "producer:");
        if (id != null) settings.put("transactional.id", id);
        var producer = topic.producer(settings);
        if (id != null) {
            producer.initTransactions();
            transact(producer);
        } else {
            send(producer);
            producer.flush();
        }
        return producer;
    }

    private void send(KafkaProducer<byte[], byte[]> producer) {
        sent.addAndGet(RECORDS);
        for (int record = 0; record < RECORDS; record++) {
            producer.send(new ProducerRecord<>(topic.name(), record % topic.partitions, null, value), (stored, error) -> {
                if (error == null) acknowledged.incrementAndGet();
            });
        }
    }

    private void transact(KafkaProducer<byte[], byte[]> producer) {
        producer.beginTransaction();
        send(producer);
        producer.commitTransaction();
    }

    private void begin() {
        beganMillis = System.currentTimeMillis();
        began = System.nanoTime();
    }

    private String report(long count, long ended, long[] latencies) {
        if (acknowledged.get() != sent.get()) throw new IllegalStateException(acknowledged + " of " + sent + " records were acknowledged");
        return Load.json(count, beganMillis, ended - began, latencies);
    }

    /** Reports transactions and their durations. */
    String small() throws Exception {
        var ready = new CyclicBarrier(order.number("producers"), this::begin);
        List<Callable<LongStream>> loops = new ArrayList<>();
        for (int number = 0; number < ready.getParties(); number++) {
            String id = topic.name() + "-" + number;
            loops.add(() -> {
                try (var producer = producer(id)) {
                    var durations = LongStream.builder();
                    ready.await();
                    for (long start; (start = System.nanoTime()) < began + nanos; ) {
                        transact(producer);
                        durations.add(System.nanoTime() - start);
                    }
                    lastCommit.accumulateAndGet(System.nanoTime(), Math::max);
                    return durations.build();
                }
            });
        }
        var all = LongStream.builder();
        for (var loop : THREADS.invokeAll(loops)) loop.get().forEach(all);
        long[] durations = all.build().toArray();
        return report(durations.length, lastCommit.get(), durations);
    }

    /** Reports acknowledged records. Without `commit-ms` there are no transactions. */
    String bulk() {
        boolean transactional = order.number("commit-ms") > 0;
        long interval = transactional ? order.number("commit-ms") * 1_000_000L : nanos;
        try (var producer = producer(transactional ? topic.name() : null)) {
            long before = acknowledged.get();
            begin();
            while (System.nanoTime() - began < nanos) {
                if (transactional) producer.beginTransaction();
                for (long end = System.nanoTime() + interval; System.nanoTime() < end; ) send(producer);
                if (transactional) producer.commitTransaction();
            }
            producer.flush();
            return report(acknowledged.get() - before, System.nanoTime(), new long[0]);
        }
    }

    /**
     * Kills the coordinator's process, which the order names as `pid:PORT`. Reports the time until a committed reader has, in each
     * partition, a record that was sent after that.
     */
    String failover() throws Exception {
        String name = topic.name();
        var consumer = topic.consumer(order, Map.of("isolation.level", "read_committed", "auto.offset.reset", "earliest"));
        var producer = producer(name);
        int id = topic.admin.describeTransactions(List.of(name)).description(name).get().coordinatorId();
        var node = topic.admin.describeCluster().nodes().get().stream().filter(one -> one.id() == id).findAny().orElseThrow();
        long pid = Long.parseLong(order.text("pid:" + node.port()));
        topic.admin.close();
        Future<?> writing = THREADS.submit(() -> {
            while (true) {
                transact(producer);
            }
        });
        List<TopicPartition> waiting = new ArrayList<>(List.of(new TopicPartition(name, 0), new TopicPartition(name, 1)));
        consumer.assign(waiting);
        for (long end = System.nanoTime() + nanos; System.nanoTime() < end; ) {
            consumer.poll(Duration.ofMillis(10));
        }
        ProcessHandle.of(pid).orElseThrow().destroyForcibly();
        long killed = System.currentTimeMillis();
        while (!waiting.isEmpty()) {
            if (writing.isDone()) {
                writing.get();
            }
            for (var record : consumer.poll(Duration.ofMillis(10))) {
                // The margin excludes records that the dying process may still have handled.
                waiting.removeIf(one -> one.partition() == record.partition() && record.timestamp() > killed + 100);
            }
        }
        long millis = System.currentTimeMillis() - killed;
        writing.cancel(true);
        producer.close(Duration.ZERO);
        consumer.close();
        return Load.json(0, killed, millis * 1_000_000, new long[0]);
    }
}
