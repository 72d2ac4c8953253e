// The loads of transactions.py. Reads one command from each line, and responds with `ok` and its result.

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public class Transactions {
    private static final int PARTITIONS = 2, RECORDS = 10;
    private static final byte[] VALUE = new byte[100];
    private static final long SECOND = 1_000_000_000, COMMIT_INTERVAL = SECOND / 10;
    private static final ExecutorService THREADS = Executors.newCachedThreadPool();

    private final String brokers, topic = "transactions-" + System.nanoTime();
    private final long nanos;
    private final Admin admin;
    private final AtomicLong acknowledged = new AtomicLong();

    private Transactions(String brokers, double seconds) throws Exception {
        this.brokers = brokers;
        nanos = (long) (seconds * SECOND);
        admin = Admin.create(Map.of("bootstrap.servers", brokers));
        admin.createTopics(List.of(new NewTopic(topic, PARTITIONS, (short) brokers.split(",").length))).all().get();
    }

    /** Has written once, so that connections and metadata are not measured. Without an id it is only idempotent. */
    private KafkaProducer<byte[], byte[]> producer(String id, Map<String, Object> more) {
        Map<String, Object> settings = new HashMap<>(more);
        settings.put("bootstrap.servers", brokers);
        if (id != null) {
            settings.put("transactional.id", id);
        }
        var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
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
        for (int record = 0; record < RECORDS; record++) {
            producer.send(new ProducerRecord<>(topic, record % PARTITIONS, null, VALUE), (stored, error) -> {
                if (error == null) {
                    acknowledged.incrementAndGet();
                }
            });
        }
    }

    private void transact(KafkaProducer<byte[], byte[]> producer) {
        producer.beginTransaction();
        send(producer);
        producer.commitTransaction();
    }

    /** Transactions per second, and the 99th percentile of their duration in milliseconds. */
    private String small(int producers) throws Exception {
        CyclicBarrier ready = new CyclicBarrier(producers);
        List<Callable<List<Long>>> loops = new ArrayList<>();
        for (int number = 0; number < producers; number++) {
            String id = topic + "-" + number;
            loops.add(() -> {
                try (var producer = producer(id, Map.of())) {
                    List<Long> durations = new ArrayList<>();
                    ready.await();
                    for (long began = System.nanoTime(), end = began + nanos; began < end; began += durations.get(durations.size() - 1)) {
                        transact(producer);
                        durations.add(System.nanoTime() - began);
                    }
                    return durations;
                }
            });
        }
        List<Long> durations = new ArrayList<>();
        double rate = 0;
        for (Future<List<Long>> loop : THREADS.invokeAll(loops)) {
            durations.addAll(loop.get());
            rate += (double) SECOND * loop.get().size() / loop.get().stream().mapToLong(Long::longValue).sum();
        }
        Collections.sort(durations);
        return rate + " " + durations.get(durations.size() * 99 / 100) / 1e6;
    }

    /** Acknowledged records per second. */
    private String bulk(boolean transactional) {
        try (var producer = producer(transactional ? topic : null, Map.of("batch.size", 256 << 10))) {
            long began = System.nanoTime(), before = acknowledged.get();
            while (System.nanoTime() - began < nanos) {
                if (transactional) {
                    producer.beginTransaction();
                }
                for (long end = System.nanoTime() + COMMIT_INTERVAL; System.nanoTime() < end; ) {
                    send(producer);
                }
                if (transactional) {
                    producer.commitTransaction();
                }
            }
            producer.flush();
            return Double.toString((double) SECOND * (acknowledged.get() - before) / (System.nanoTime() - began));
        }
    }

    /**
     * Kills the coordinator's process. Returns the seconds until a committed reader has, in each partition, a record that was sent
     * after that. `pids` are in the order of the bootstrap servers.
     */
    private String failover(List<String> pids) throws Exception {
        Map<String, Object> settings = Map.of("bootstrap.servers", brokers, "isolation.level", "read_committed", "auto.offset.reset", "earliest");
        var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        var producer = producer(topic, Map.of());
        int id = admin.describeTransactions(List.of(topic)).description(topic).get().coordinatorId();
        var node = admin.describeCluster().nodes().get().stream().filter(one -> one.id() == id).findAny().orElseThrow();
        long pid = Long.parseLong(pids.get(List.of(brokers.split(",")).indexOf(node.host() + ":" + node.port())));
        Future<?> writing = THREADS.submit(() -> {
            while (true) {
                transact(producer);
            }
        });
        List<TopicPartition> waiting = new ArrayList<>(List.of(new TopicPartition(topic, 0), new TopicPartition(topic, 1)));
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
        double seconds = (System.currentTimeMillis() - killed) / 1e3;
        writing.cancel(true);
        producer.close(Duration.ZERO);
        consumer.close();
        return Double.toString(seconds);
    }

    /** A command is BOOTSTRAP_SERVERS SECONDS LOAD [ARGUMENT…]. */
    private static String run(List<String> words) throws Exception {
        Transactions run = new Transactions(words.get(0), Double.parseDouble(words.get(1)));
        try (Admin admin = run.admin) {
            if (words.get(2).equals("failover")) {
                return run.failover(words.subList(3, words.size()));
            }
            String result = words.get(2).equals("small") ? run.small(Integer.parseInt(words.get(3))) : run.bulk(words.get(2).equals("interval"));
            admin.deleteTopics(List.of(run.topic)).all().get();
            return result;
        }
    }

    public static void main(String[] arguments) throws Exception {
        BufferedReader commands = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = commands.readLine()) != null; ) {
            try {
                System.out.println("ok " + run(List.of(line.split(" "))));
            } catch (Exception error) {
                System.out.println("error " + error.toString().replace('\n', ' '));
            }
        }
        System.exit(0);
    }
}
