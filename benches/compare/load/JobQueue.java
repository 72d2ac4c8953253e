import java.io.Closeable;
import java.util.function.LongConsumer;

/** A queue on a topic or stream, with one producer. The constructor creates it. */
interface JobQueue {
    int partitions();

    /** Copies the value. */
    void send(int partition, byte[] value) throws Exception;

    /** Hands buffered jobs to the socket. */
    void flush() throws Exception;

    Worker worker() throws Exception;

    /** Whether this many workers can receive jobs. */
    boolean hasWorkers(int count) throws Exception;

    /** The jobs that the server does not count as acknowledged. */
    long unfinished() throws Exception;

    void delete() throws Exception;

    interface Worker extends Closeable {
        /** Waits briefly for up to `take` jobs, and passes on the first eight bytes of each. */
        void take(LongConsumer ids) throws Exception;

        /** Acknowledges those jobs, and waits until the server confirms it. With `only-poll=1`, the next `take` acknowledges them. */
        void acknowledge() throws Exception;

        /** Lets a waiting `take` return early. Another thread calls it. */
        default void wakeUp() {}
    }
}
