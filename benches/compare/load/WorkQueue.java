/** A topic with one partition, or a stream, whose records are acknowledged individually. The constructor creates it. */
interface WorkQueue {
    byte[] VALUE = "x".repeat(100).getBytes();

    /** Returns when the server has acknowledged all records. */
    void produce(int records) throws Exception;

    /** Creates a new group at the first record, with leases of a minute. Later workers belong to it. */
    void newGroup() throws Exception;

    /** A worker that requests `batch` records at a time. Unless it is `exact`, it may receive more. */
    Worker worker(int batch, boolean exact) throws Exception;

    /** The port of the server that keeps the group's leases. */
    int leaseKeeper() throws Exception;

    interface Worker extends AutoCloseable {
        /** Waits briefly for records, and returns their number. */
        int receive() throws Exception;

        /** Acknowledges each received record. With `confirm`, it waits for the server and returns whether that succeeded. */
        boolean acknowledge(boolean confirm) throws Exception;
    }
}
