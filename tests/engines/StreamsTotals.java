// A Kafka Streams job that sums the units of sales.py by product, and by shop and window. Its argument is a properties file.

import java.io.FileReader;
import java.time.Duration;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.CloseOptions;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.TimeWindows;

public class StreamsTotals {
    private static final int PRODUCT = 0, UNITS = 1, TIME = 2;

    private static String field(String sale, int index) {
        return sale.split(",")[index];
    }

    private static String add(String key, String sale, String total) {
        return Long.toString(Long.parseLong(total) + Long.parseLong(field(sale, UNITS)));
    }

    public static void main(String[] arguments) throws Exception {
        Properties settings = new Properties();
        try (FileReader file = new FileReader(arguments[0])) {
            settings.load(file);
        }
        StreamsBuilder builder = new StreamsBuilder();
        KStream<String, String> sales = builder.stream("sales", Consumed.with(Serdes.String(), Serdes.String())
                .withTimestampExtractor((record, previous) -> Long.parseLong(field((String) record.value(), TIME))));
        sales.groupBy((shop, sale) -> field(sale, PRODUCT), Grouped.as("products"))
                .aggregate(() -> "0", StreamsTotals::add, Materialized.as("products"))
                .toStream()
                .to("by-product");
        sales.groupByKey()
                .windowedBy(TimeWindows.ofSizeAndGrace(Duration.ofMinutes(10), Duration.ofHours(2)))
                .aggregate(() -> "0", StreamsTotals::add, Materialized.as("windows"))
                .toStream((shop, total) -> shop.key() + "@" + shop.window().start())
                .to("by-window");

        KafkaStreams streams = new KafkaStreams(builder.build(), settings);
        streams.setStateListener((state, previous) -> {
            if (state == KafkaStreams.State.ERROR) {
                Runtime.getRuntime().halt(1);
            }
        });
        // Leaves the group, so that the next instance need not wait for the session to expire.
        CloseOptions leave = CloseOptions.groupMembershipOperation(CloseOptions.GroupMembershipOperation.LEAVE_GROUP);
        Runtime.getRuntime().addShutdownHook(new Thread(() -> streams.close(leave)));
        streams.start();
    }
}
