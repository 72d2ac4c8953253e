import java.io.Closeable;
import java.util.function.LongConsumer;

/** A topic with one partition, or a stream. The constructor creates it. */
interface Topic {
    Writer writer(Order order) throws Exception;

    /** Starts at the first record. A reader that `follows` is set up for latency, any other for throughput. */
    Reader reader(Order order, boolean follows) throws Exception;

    default JobQueue queue(Order order) throws Exception {
        throw new UnsupportedOperationException("this system has no workload for jobs");
    }

    /** How many records the server says it has. */
    long stored() throws Exception;

    void delete() throws Exception;

    interface Writer extends Closeable {
        /** Copies the value. Waits only if too many records are in flight. */
        void send(byte[] value) throws Exception;

        /** Hands buffered records to the socket. */
        void flush() throws Exception;

        /** Waits for all acknowledgements. */
        void drain() throws Exception;
    }

    interface Reader extends Closeable {
        /** Waits for records, passes on the first eight bytes of each value, and returns their number. */
        int read(LongConsumer stamps) throws Exception;
    }
}
