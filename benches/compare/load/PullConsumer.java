import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.function.LongConsumer;

/** A durable pull consumer of NATS JetStream with explicit acknowledgements, which all workers share. */
final class PullConsumer implements JobQueue {
    /** How long a pull request waits until it is filled. */
    private static final long EXPIRY_NANOS = 200_000_000;

    private final NatsStream stream;
    private final String name, pull;
    private final int take;
    private final Topic.Writer writer;

    PullConsumer(NatsStream stream, Order order) throws IOException {
        this.stream = stream;
        name = stream.name + ".jobs";
        take = order.number("take");
        pull = "{\"batch\":" + take + ",\"expires\":" + EXPIRY_NANOS + "}";
        ask("CONSUMER.CREATE.", """
            {"stream_name":"%s","config":{"durable_name":"jobs","ack_policy":"explicit","max_ack_pending":-1}}""".formatted(stream.name));
        writer = stream.writer(order);
    }

    @Override
    public int partitions() {
        return 1;
    }

    @Override
    public void send(int partition, byte[] value) throws Exception {
        writer.send(value);
    }

    @Override
    public void flush() throws Exception {
        writer.flush();
    }

    @Override
    public Worker worker() throws IOException {
        Wire wire = stream.connect();
        List<String> replySubjects = new ArrayList<>();
        return new Worker() {
            @Override
            public void take(LongConsumer ids) throws IOException {
                NatsStream.request(wire, "CONSUMER.MSG.NEXT." + name, pull);
                while (replySubjects.size() < take) {
                    String[] words = wire.line().split(" ");
                    if (words[0].equals("MSG")) {
                        replySubjects.add(words[3]);
                        ids.accept(wire.stamp(Integer.parseInt(words[4])));
                    } else if (words[0].equals("HMSG")) {
                        // A status ends the request. Its remaining lines are skipped by the next read.
                        String status = wire.line();
                        if (!status.contains(" 408 ")) throw new IOException("NATS said " + status);
                        return;
                    }
                }
            }

            /** The server handles them in order, so only the last one requests a confirmation. */
            @Override
            public void acknowledge() throws IOException {
                String last = replySubjects.remove(replySubjects.size() - 1);
                for (String subject : replySubjects) wire.putLine("PUB " + subject + " 0").putLine("");
                replySubjects.clear();
                wire.putLine("PUB " + last + " " + NatsStream.inbox(wire) + ".a 0").putLine("").flush();
                NatsStream.answer(wire);
            }

            @Override
            public void close() throws IOException {
                wire.close();
            }
        };
    }

    @Override
    public boolean hasWorkers(int count) {
        return true;
    }

    @Override
    public long unfinished() throws IOException {
        String info = ask("CONSUMER.INFO.", "");
        return NatsStream.numberAfter("\"num_ack_pending\":", info) + NatsStream.numberAfter("\"num_pending\":", info);
    }

    /** The consumer is deleted with its stream. */
    @Override
    public void delete() throws IOException {
        writer.close();
    }

    private String ask(String api, String body) throws IOException {
        try (Wire wire = stream.connect()) {
            NatsStream.request(wire, api + name, body);
            return NatsStream.answer(wire);
        }
    }
}
