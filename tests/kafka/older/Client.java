// The Java client of Kafka 2.8, with the commands that check.py describes.

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class Client {
    public static void main(String[] arguments) throws Exception {
        String command = arguments[0], address = arguments[1], topic = arguments[2];
        if (command.equals("produce")) produce(address, topic, arguments[3], List.of(arguments).subList(4, arguments.length));
        else consume(address, topic, arguments[3]);
    }

    static void produce(String address, String topic, String codec, List<String> values) throws Exception {
        Map<String, Object> settings =
            Map.of("bootstrap.servers", address, "compression.type", codec, "enable.idempotence", true, "linger.ms", 50);
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            List<Future<?>> sent = new ArrayList<>();
            for (String value : values) sent.add(producer.send(new ProducerRecord<>(topic, value)));
            for (Future<?> result : sent) result.get();
        }
    }

    static void consume(String address, String topic, String last) {
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", address, "group.id", topic, "auto.offset.reset", "earliest", "enable.auto.commit", false, "fetch.max.wait.ms", 100);
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic));
            for (boolean done = false; !done; ) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    System.out.println(record.value());
                    done |= record.value().equals(last);
                }
            }
            consumer.commitSync();
        }
    }
}
