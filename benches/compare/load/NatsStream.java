import java.io.IOException;
import java.util.function.LongConsumer;

/** A stream of NATS JetStream in files. Each server's name is its port. */
final class NatsStream implements Topic {
    /** Records of one pull request; two requests are open at a time. */
    private static final int PULL_RECORDS = 4000;

    final String name;
    private int port;

    NatsStream(Order order) throws IOException {
        name = order.text("topic");
        port = order.number("port");
        String created = ask("STREAM.CREATE", """
            {"name":"%s","storage":"file","num_replicas":%s,"allow_batched":true}"""
            .formatted(name, order.number("replicas")));
        // Any other server would add a hop.
        if (order.number("replicas") > 1) port = (int) numberAfter("\"leader\":\"", created);
    }

    @Override
    public Writer writer(Order order) throws IOException {
        Wire wire = connect();
        boolean fast = order.text("publish").equals("fast");
        int batch = order.batch();
        return new Pipeline(wire, order) {
            @Override
            void put(long number, byte[] value) throws IOException {
                wire.putLine(fast ? fastHead(number, batch, value.length) : "PUB " + name + " " + inbox(wire) + ".a " + value.length).putLine(value);
            }

            /** Fast ingest: one acknowledgement for each `batch` records. */
            private String fastHead(long number, int batch, int size) {
                return "PUB " + name + " " + inbox(wire) + ".b." + batch + ".fail." + number + (number == 1 ? ".0" : ".1") + ".$FI " + size;
            }

            @Override
            long acknowledged(long before) throws IOException {
                return numberAfter("\"seq\":", answer(wire));
            }

            @Override
            public void flush() throws IOException {
                wire.flush();
            }
        };
    }

    /** Push has the lowest latency, but the server drops a push consumer that is far behind. Neither kind acknowledges. */
    @Override
    public Reader reader(Order order, boolean follows) throws IOException {
        Wire wire = connect();
        // A subscription with a wildcard does not start a push consumer.
        if (follows) wire.putLine("SUB pushed 2").flush();
        String push = follows ? ",\"deliver_subject\":\"pushed\"" : "";
        ask("CONSUMER.CREATE", """
            {"stream_name":"%s","config":{"name":"r","ack_policy":"none","mem_storage":true%s}}""".formatted(name, push));
        return new Reader() {
            private long requested;

            @Override
            public int read(LongConsumer stamps) throws IOException {
                for (; !follows && requested <= PULL_RECORDS; requested += PULL_RECORDS) {
                    request(wire, "CONSUMER.MSG.NEXT." + name + ".r", "{\"batch\":" + PULL_RECORDS + "}");
                }
                stamps.accept(wire.stamp(nextMessage(wire)));
                requested--;
                return 1;
            }

            @Override
            public void close() throws IOException {
                wire.close();
            }
        };
    }

    @Override
    public JobQueue queue(Order order) throws IOException {
        return new PullConsumer(this, order);
    }

    @Override
    public long stored() throws IOException {
        return numberAfter("\"messages\":", ask("STREAM.INFO", ""));
    }

    @Override
    public void delete() throws IOException {
        ask("STREAM.DELETE", "");
    }

    Wire connect() throws IOException {
        return connect(port);
    }

    static Wire connect(int port) throws IOException {
        var wire = new Wire(port);
        wire.putLine("CONNECT {\"verbose\":false,\"pedantic\":false,\"headers\":true}").putLine("SUB " + inbox(wire) + ".> 1").flush();
        return wire;
    }

    static int inbox(Wire wire) {
        return System.identityHashCode(wire);
    }

    private String ask(String api, String body) throws IOException {
        try (Wire wire = connect()) {
            request(wire, api + "." + name, body);
            return answer(wire);
        }
    }

    static void request(Wire wire, String api, String body) throws IOException {
        wire.putLine("PUB $JS.API." + api + " " + inbox(wire) + ".r " + body.length()).putLine(body).flush();
    }

    static String answer(Wire wire) throws IOException {
        nextMessage(wire);
        String json = wire.line();
        if (json.contains("\"error\"")) throw new IOException("NATS said " + json);
        return json;
    }

    /** Returns the size of its payload. A PING needs no answer: no connection lives for minutes. */
    private static int nextMessage(Wire wire) throws IOException {
        while (true) {
            String line = wire.line();
            if (line.startsWith("MSG ")) return Integer.parseInt(line, line.lastIndexOf(' ') + 1, line.length(), 10);
            if (line.startsWith("HMSG ")) throw new IOException("NATS said " + wire.line());
        }
    }

    static long numberAfter(String key, String json) throws IOException {
        int start = json.indexOf(key) + key.length(), end = start;
        if (start < key.length()) throw new IOException("no " + key + " in " + json);
        while (Character.isDigit(json.charAt(end))) end++;
        return Long.parseLong(json, start, end, 10);
    }
}
