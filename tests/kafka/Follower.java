import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Prints the committed records of partition 0 for followers.py. The arguments are the bootstrap servers, a rack, a topic and an offset. */
public class Follower {
    public static void main(String[] arguments) {
        Map<String, Object> settings = Map.of(
                "bootstrap.servers", arguments[0], "client.rack", arguments[1],
                "auto.offset.reset", "none", "isolation.level", "read_committed");
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            var partition = new TopicPartition(arguments[2], 0);
            consumer.assign(List.of(partition));
            consumer.seek(partition, Long.parseLong(arguments[3]));
            while (true) {
                consumer.poll(Duration.ofSeconds(1)).forEach(record -> System.out.println("record " + record.offset() + " " + record.value()));
            }
        }
    }
}
