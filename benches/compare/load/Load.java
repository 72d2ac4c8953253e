import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.Random;
import java.util.concurrent.FutureTask;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.LongStream;

/**
 * The workloads of `caudal bench` for Kafka's protocol, NATS and Redis. Answers each line of input with a line of JSON. One process
 * serves a whole comparison, so that its code is compiled when the runs count.
 */
public final class Load {
    /** As in `caudal bench`: the values that are sent in rotation. */
    private static final int POOL_BYTES = 4 << 20, POOL_VALUES = 1000;

    /** Bytes between two looks at the clock. */
    private static final int BURST_BYTES = 64 << 10;

    private Topic topic;

    public static void main(String[] arguments) {
        var load = new Load();
        var answers = System.out;
        // Kafka's client logs its errors there.
        System.setOut(System.err);
        try (var input = new BufferedReader(new InputStreamReader(System.in))) {
            for (String line; (line = input.readLine()) != null; ) {
                answers.println(load.answer(Order.parse(line)));
            }
        } catch (Exception failure) {
            failure.printStackTrace();
            System.exit(1);
        }
    }

    private String answer(Order order) throws Exception {
        return switch (order.verb()) {
            case "ping" -> "{}";
            case "create" -> create(order);
            case "pipelined" -> pipelined(order);
            case "one-in-flight" -> oneInFlight(order);
            case "end-to-end" -> endToEnd(order);
            case "catch-up" -> catchUp(order);
            case "fleet" -> new Fleet((KafkaTopic) topic, order, values(order)).run();
            case "jobs" -> new Jobs(topic.queue(order), order).run();
            case "transactions" -> new Transactions((KafkaTopic) topic, order).small();
            case "bulk" -> new Transactions((KafkaTopic) topic, order).bulk();
            case "failover" -> new Transactions((KafkaTopic) topic, order).failover();
            case "delete" -> delete();
            default -> throw new IllegalArgumentException("unknown verb " + order.verb());
        };
    }

    private String create(Order order) throws Exception {
        topic = switch (order.text("protocol")) {
            case "kafka" -> new KafkaTopic(order);
            case "nats" -> new NatsStream(order);
            case "redis" -> new RedisStream(order);
            default -> throw new IllegalArgumentException("unknown protocol " + order.text("protocol"));
        };
        // The garbage of one system's client must not pause the run of the next.
        System.gc();
        return "{}";
    }

    private String delete() throws Exception {
        topic.delete();
        return "{}";
    }

    private String pipelined(Order order) throws Exception {
        byte[][] values = values(order);
        int burst = order.batch() * Math.max(1, BURST_BYTES / order.number("size") / order.batch());
        try (var writer = connect(order)) {
            long records = 0, began = System.nanoTime(), end = began + nanos(order);
            for (; System.nanoTime() < end; records += burst) sendBurst(writer, values, records, burst);
            writer.drain();
            return report(order, records, began, LongStream.empty());
        }
    }

    private static void sendBurst(Topic.Writer writer, byte[][] values, long first, int count) throws Exception {
        int start = (int) (first % values.length);
        for (int at = start; at < start + count; at++) writer.send(values[at % values.length]);
    }

    private String oneInFlight(Order order) throws Exception {
        byte[][] values = values(order);
        var latencies = LongStream.builder();
        try (var writer = connect(order)) {
            long records = 0, began = System.nanoTime(), end = began + nanos(order);
            for (long sent; (sent = System.nanoTime()) < end; records++) {
                sendBurst(writer, values, records, 1);
                writer.drain();
                latencies.add(System.nanoTime() - sent);
            }
            return report(order, records, began, latencies.build());
        }
    }

    /** An open loop: a latency counts from when the record should have been sent. */
    private String endToEnd(Order order) throws Exception {
        byte[][] values = values(order);
        long interval = 1_000_000_000L / order.number("rate"), records = nanos(order) / interval;
        try (var writer = connect(order); var reader = topic.reader(order, true)) {
            for (int read = 0; read < order.batch(); ) read += reader.read(stamp -> {});
            var reading = new FutureTask<>(() -> {
                var latencies = LongStream.builder();
                for (long read = 0; read < records; ) read += reader.read(due -> latencies.add(System.nanoTime() - due));
                return latencies.build();
            });
            new Thread(reading, "reader").start();
            long began = System.nanoTime();
            for (int at = 0; at < records; at++) {
                long due = began + at * interval;
                if (System.nanoTime() < due) writer.flush();
                for (long wait; (wait = due - System.nanoTime()) > 0; ) LockSupport.parkNanos(wait);
                writer.send(ByteBuffer.wrap(values[at % values.length]).putLong(due).array());
            }
            writer.drain();
            return report(order, records, began, reading.get());
        }
    }

    private String catchUp(Order order) throws Exception {
        long records = topic.stored();
        try (var reader = topic.reader(order, false)) {
            long began = System.nanoTime();
            for (long read = 0; read < records; ) read += reader.read(stamp -> {});
            return json(records, 0, System.nanoTime() - began, new long[0]);
        }
    }

    /** A writer whose first batch is acknowledged, so that no measured record waits for a connection. */
    private Topic.Writer connect(Order order) throws Exception {
        var writer = topic.writer(order);
        sendBurst(writer, new byte[1][order.number("size")], 0, order.batch());
        writer.drain();
        return writer;
    }

    /** Fails unless the server has every record: a refusal is faster than a write. */
    private String report(Order order, long records, long began, LongStream latencies) throws Exception {
        long took = System.nanoTime() - began, sent = records + order.batch(), stored = topic.stored();
        // Readers may see a record a moment after its acknowledgement.
        for (int tries = 0; stored < sent && tries < 100; tries++, stored = topic.stored()) Thread.sleep(20);
        if (stored != sent) throw new IllegalStateException(sent + " records were sent, and the server has " + stored);
        return json(records, 0, took, latencies.toArray());
    }

    /** With the field names of `caudal bench --output json`. With a `startedMillis` of 0, the costs are those of the whole order. */
    static String json(long records, long startedMillis, long nanos, long[] latencies) {
        Arrays.sort(latencies);
        return "{\"records\":%s,\"started_ms\":%s,\"seconds\":%s,\"latency_us\":{\"p50\":%s,\"p99\":%s,\"p999\":%s}}"
            .formatted(records, startedMillis, nanos / 1e9, micros(latencies, 0.5), micros(latencies, 0.99), micros(latencies, 0.999));
    }

    private static long micros(long[] sorted, double quantile) {
        return sorted.length == 0 ? 0 : sorted[(int) (sorted.length * quantile)] / 1000;
    }

    static long nanos(Order order) {
        return order.number("ms") * 1_000_000L;
    }

    private static byte[][] values(Order order) {
        int size = order.number("size");
        var values = new byte[Math.min(POOL_VALUES, POOL_BYTES / size)][size];
        var random = new Random(1);
        for (byte[] value : values) random.nextBytes(value);
        return values;
    }
}
