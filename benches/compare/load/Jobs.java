import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.LongStream;

/**
 * Workers take jobs and acknowledge them, while a producer sends `rate` jobs a second, or keeps a `backlog` filled in bursts. A run
 * fails unless every job is acknowledged exactly once. A job's id divided by the number of partitions leaves its partition.
 */
final class Jobs {
    private static final long MILLISECOND = 1_000_000, SECOND = 1000 * MILLISECOND, LEAD_IN = SECOND / 2, PATIENCE = 60 * SECOND;

    private final JobQueue queue;
    private final Order order;
    private final int partitions, rate;
    private final ByteBuffer value;
    /** By partition. */
    private final long[] sent, finished;
    private final BitSet finishedIds = new BitSet();
    private final LongStream.Builder latencies = LongStream.builder();
    private long sentInAll;
    private volatile long began;
    private volatile boolean isDone;
    private volatile Exception failure;

    Jobs(JobQueue queue, Order order) {
        this.queue = queue;
        this.order = order;
        partitions = queue.partitions();
        rate = order.number("rate");
        value = ByteBuffer.allocate(order.number("size"));
        sent = new long[partitions];
        finished = new long[partitions];
    }

    String run() throws Exception {
        List<JobQueue.Worker> workers = new ArrayList<>();
        List<Thread> threads = new ArrayList<>();
        for (int number = 0; number < order.number("workers"); number++) workers.add(queue.worker());
        for (var worker : workers) threads.add(new Thread(() -> work(worker), "worker"));
        threads.forEach(Thread::start);
        await("all workers have joined", () -> queue.hasWorkers(workers.size()));
        for (int partition = 0; partition < partitions; partition++) send(partition, 1);
        await("each partition has delivered a job", () -> finishedInAll() == sentInAll);

        began = System.nanoTime();
        produceUntil(began + LEAD_IN);
        long startedMillis = System.currentTimeMillis(), started = System.nanoTime(), before = finishedInAll();
        produceUntil(started + Load.nanos(order));
        long count = finishedInAll() - before, took = System.nanoTime() - started;

        await("every job is acknowledged", () -> finishedInAll() == sentInAll);
        // A worker that only polls would release its last jobs if it closed now.
        await("the server counts every job as acknowledged", () -> queue.unfinished() == 0);
        isDone = true;
        workers.forEach(JobQueue.Worker::wakeUp);
        for (Thread thread : threads) thread.join();
        queue.delete();
        return Load.json(count, startedMillis, took, latencies.build().toArray());
    }

    private void produceUntil(long end) throws Exception {
        int burst = order.number("burst"), share = order.number("backlog") / partitions;
        while (System.nanoTime() < end) {
            if (rate > 0) {
                for (long wait; (wait = began + dueAfter(sentInAll) - System.nanoTime()) > 0; ) LockSupport.parkNanos(wait);
                send((int) (sentInAll % partitions), 1);
                continue;
            }
            long before = sentInAll;
            for (int partition = 0; partition < partitions; partition++) {
                if (backlog(partition) + burst <= share) send(partition, burst);
            }
            if (sentInAll == before) LockSupport.parkNanos(2 * MILLISECOND);
        }
    }

    /** The schedule begins after the first job of each partition. */
    private long dueAfter(long id) {
        return (id - partitions) * SECOND / rate;
    }

    private void send(int partition, int count) throws Exception {
        for (int job = 0; job < count; job++) queue.send(partition, value.putLong(0, sent[partition]++ * partitions + partition).array());
        sentInAll += count;
        queue.flush();
    }

    private void work(JobQueue.Worker worker) {
        try (worker) {
            while (!isDone) workOnce(worker);
        } catch (Exception error) {
            failure = error;
        }
    }

    private void workOnce(JobQueue.Worker worker) throws Exception {
        var taken = LongStream.builder();
        worker.take(taken);
        long received = System.nanoTime();
        long[] ids = taken.build().toArray();
        if (ids.length == 0) return;
        worker.acknowledge();
        finish(ids, received);
    }

    private synchronized void finish(long[] ids, long received) {
        for (long id : ids) {
            if (finishedIds.get((int) id)) throw new IllegalStateException("job " + id + " was acknowledged twice");
            finishedIds.set((int) id);
            finished[(int) (id % partitions)]++;
            if (rate > 0 && dueAfter(id) >= LEAD_IN) latencies.add(received - began - dueAfter(id));
        }
    }

    private synchronized long backlog(int partition) {
        return sent[partition] - finished[partition];
    }

    private synchronized long finishedInAll() {
        return LongStream.of(finished).sum();
    }

    private void await(String what, Callable<Boolean> condition) throws Exception {
        long deadline = System.nanoTime() + PATIENCE;
        while (failure == null && !condition.call()) {
            if (System.nanoTime() > deadline) throw new IllegalStateException("timed out after " + finishedInAll() + " of " + sentInAll + " jobs: " + what);
            Thread.sleep(50);
        }
        if (failure != null) throw failure;
    }
}
