import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/** A durable pull consumer of NATS JetStream with explicit acknowledgements. */
final class NatsQueue implements WorkQueue {
    private static final int RETRY_MS = 250;

    private final Topic.Writer writer;
    private final String name;
    private final List<String> ports;
    private String consumer;
    private int leader;

    NatsQueue(Order order) throws IOException {
        name = order.text("topic");
        ports = List.of(order.text("ports").split(","));
        writer = new NatsStream(order).writer(Order.parse("write window=2000"));
    }

    @Override
    public void produce(int records) throws Exception {
        for (int n = 0; n < records; n++) writer.send(VALUE);
        writer.drain();
    }

    @Override
    public void newGroup() throws IOException {
        consumer = "c" + System.nanoTime();
        try (Wire wire = connect()) {
            NatsStream.request(wire, "CONSUMER.CREATE." + name + "." + consumer, """
                {"stream_name":"%s","config":{"durable_name":"%s","ack_policy":"explicit","ack_wait":60000000000,"max_ack_pending":100000}}"""
                .formatted(name, consumer));
            String created = NatsStream.answer(wire);
            if (ports.size() > 1) leader = (int) NatsStream.numberAfter("\"leader\":\"", created);
        }
    }

    @Override
    public int leaseKeeper() {
        return leader;
    }

    /** In a cluster, to a server that will not be killed. */
    private Wire connect() throws IOException {
        return NatsStream.connect(ports.stream().mapToInt(Integer::parseInt).filter(port -> port != leader).findFirst().orElseThrow());
    }

    @Override
    public Worker worker(int batch, boolean exact) throws IOException {
        return new Worker() {
            private final List<String> replies = new ArrayList<>();
            private Wire wire = connect();
            private int pulls;

            @Override
            public int receive() throws Exception {
                replies.clear();
                return attempt(this::pull) ? replies.size() : 0;
            }

            /** Unless the worker is exact, a second request is open while it reads. */
            private boolean pull() throws IOException {
                for (; pulls < (exact ? 1 : 2); pulls++) {
                    NatsStream.request(wire, "CONSUMER.MSG.NEXT." + name + "." + consumer, "{\"batch\":" + batch + ",\"expires\":1000000000}");
                }
                pulls--;
                while (replies.size() < batch) {
                    String line = wire.line();
                    // A status ends the request.
                    if (line.startsWith("HMSG ")) break;
                    if (!line.startsWith("MSG " + name)) continue;
                    replies.add(line.substring(line.indexOf("$JS.ACK"), line.lastIndexOf(' ')));
                    wire.stamp(VALUE.length);
                }
                return true;
            }

            @Override
            public boolean acknowledge(boolean confirm) throws Exception {
                String inbox = NatsStream.inbox(wire) + ".ack";
                for (int at = 0; at < replies.size(); at++) {
                    wire.putLine("PUB " + replies.get(at) + (confirm && at == replies.size() - 1 ? " " + inbox : "") + " 0").putLine("");
                }
                return !confirm || attempt(() -> {
                    wire.flush();
                    while (!wire.line().startsWith("MSG " + inbox)) continue;
                    return true;
                });
            }

            /** In a cluster, a request to a killed leader gets no response. */
            private boolean attempt(Callable<Boolean> request) throws Exception {
                if (ports.size() == 1) return request.call();
                try {
                    return Queues.THREADS.submit(request).get(RETRY_MS, TimeUnit.MILLISECONDS);
                } catch (TimeoutException silence) {
                    wire.close();
                    wire = connect();
                    return false;
                }
            }

            @Override
            public void close() throws IOException {
                wire.close();
            }
        };
    }
}
