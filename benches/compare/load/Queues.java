// The loads of queues.py. Reads one order from each line, and responds with `ok` and its numbers.

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicInteger;

public class Queues {
    static final ExecutorService THREADS = Executors.newCachedThreadPool();
    private static final int BATCH = 1000, CYCLES_AROUND_KILL = 50;
    private static final double STALL_SECONDS = 2;

    private static WorkQueue queue;

    private static double now() {
        return System.nanoTime() / 1e9;
    }

    /** Waits until the worker has joined and has records. */
    private static int first(WorkQueue.Worker worker) throws Exception {
        int count = 0;
        while (count == 0) count = worker.receive();
        return count;
    }

    /** The acknowledged records, and their rate after the first batch. Ends early if delivery stalls. */
    private static String drain(int records, double seconds) throws Exception {
        try (var worker = queue.worker(BATCH, false)) {
            int untimed = first(worker), total = untimed;
            worker.acknowledge(false);
            double began = now(), last = began;
            for (boolean done = false; !done && now() - last < STALL_SECONDS; ) {
                int count = worker.receive();
                if (count == 0) continue;
                total += count;
                done = total >= records || now() - began > seconds;
                if (!worker.acknowledge(done)) throw new IllegalStateException("an acknowledgement failed");
                last = now();
            }
            return total + " " + (total - untimed) / (last - began);
        }
    }

    private static String held(int records, double seconds) throws Exception {
        try (var holder = queue.worker(1, true)) {
            first(holder);
            return drain(records, seconds);
        }
    }

    private static boolean cycle(WorkQueue.Worker worker) throws Exception {
        return worker.receive() > 0 && worker.acknowledge(true);
    }

    /** The median microseconds of receiving and confirming a record, and of producing one. */
    private static String single(int records, double seconds) throws Exception {
        try (var worker = queue.worker(1, true)) {
            while (!cycle(worker)) continue;
            return median(records, seconds, () -> cycle(worker)) + " " + median(records, seconds, () -> {
                queue.produce(1);
                return true;
            });
        }
    }

    private static double median(int times, double seconds, Callable<Boolean> step) throws Exception {
        List<Double> durations = new ArrayList<>();
        for (double began = now(), end = began + seconds; began < end && durations.size() < times; began = now()) {
            while (!step.call()) continue;
            durations.add(now() - began);
        }
        Collections.sort(durations);
        return durations.get(durations.size() / 2) * 1e6;
    }

    /** How many workers get records. Each takes 100 ms for ten records, and continues until all have had some. */
    private static int workers(int workers, double seconds) throws Exception {
        var served = new AtomicInteger();
        double end = now() + seconds;
        Callable<Void> loop = () -> {
            try (var worker = queue.worker(10, true)) {
                for (int batches = 0; served.get() < workers && now() < end; ) {
                    if (worker.receive() == 0) continue;
                    if (batches++ == 0) served.incrementAndGet();
                    Thread.sleep(100);
                    worker.acknowledge(false);
                }
            }
            return null;
        };
        for (var result : THREADS.invokeAll(Collections.nCopies(workers, loop))) result.get();
        return served.get();
    }

    /** The longest pause between confirmed records after the kill; infinite if delivery does not resume in time. */
    private static double failover(Order order, double seconds) throws Exception {
        try (var worker = queue.worker(1, true)) {
            for (int cycles = 0; cycles < CYCLES_AROUND_KILL; ) cycles += cycle(worker) ? 1 : 0;
            ProcessHandle.of(order.number("pid" + queue.leaseKeeper())).orElseThrow().destroyForcibly();
            double last = now(), longest = 0;
            for (int cycles = 0; cycles < CYCLES_AROUND_KILL; ) {
                if (now() - last > seconds) return Double.POSITIVE_INFINITY;
                if (!cycle(worker)) continue;
                longest = Math.max(longest, now() - last);
                last = now();
                cycles++;
            }
            return longest;
        }
    }

    private static Object run(Order order) throws Exception {
        int records = order.number("records"), seconds = order.number("seconds");
        if (order.verb().equals("fill")) {
            queue = order.text("system").equals("nats") ? new NatsQueue(order) : new ShareGroup(order);
            queue.produce(records);
            return records;
        }
        queue.newGroup();
        return switch (order.verb()) {
            case "backlog" -> drain(records, seconds);
            case "held" -> held(records, seconds);
            case "single" -> single(records, seconds);
            case "workers" -> workers(order.number("workers"), seconds);
            case "failover" -> failover(order, seconds);
            default -> throw new IllegalArgumentException(order.verb());
        };
    }

    public static void main(String[] arguments) throws Exception {
        var results = System.out;
        // The client's log must not mix with the results.
        System.setOut(System.err);
        BufferedReader orders = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = orders.readLine()) != null; ) {
            try {
                results.println("ok " + run(Order.parse(line)));
            } catch (Exception error) {
                results.println("error " + error.toString().replace('\n', ' '));
            }
        }
        System.exit(0);
    }
}
