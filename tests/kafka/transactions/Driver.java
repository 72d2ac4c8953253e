// The Java client behind the commands of tests/faults/drivers.py. Its argument is the bootstrap servers.

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class Driver {
    private static final Duration POLL = Duration.ofMillis(100), LINGER = Duration.ofMillis(500);

    private final String brokers, groupProtocol;
    private KafkaProducer<String, String> producer;
    // It never joins a group.
    private KafkaConsumer<String, String> outsider;

    private Driver(String brokers, String groupProtocol) {
        this.brokers = brokers;
        this.groupProtocol = groupProtocol;
    }

    private KafkaConsumer<String, String> consumer(String group, String level) {
        Map<String, Object> settings = new HashMap<>(Map.of("bootstrap.servers", brokers, "isolation.level", level,
                "auto.offset.reset", "earliest", "enable.auto.commit", false, "max.poll.records", 1));
        if (group != null) {
            settings.putAll(Map.of("group.id", group, "group.protocol", groupProtocol));
        }
        return new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    }

    private void init(String id, String timeoutMs) {
        if (producer != null) {
            producer.close(Duration.ZERO);
        }
        Map<String, Object> settings = Map.of("bootstrap.servers", brokers, "transactional.id", id, "transaction.timeout.ms", timeoutMs);
        producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        producer.initTransactions();
    }

    private void send(String topic, List<String> values) throws Exception {
        List<Future<?>> sent = new ArrayList<>();
        for (String value : values) {
            sent.add(producer.send(new ProducerRecord<>(topic, Integer.valueOf(value.split(":")[0]), null, value)));
        }
        producer.flush();
        for (Future<?> one : sent) {
            one.get();
        }
    }

    private void offset(String group, String topic, long offset) {
        if (outsider == null || !outsider.groupMetadata().groupId().equals(group)) {
            if (outsider != null) {
                outsider.close();
            }
            outsider = consumer(group, "read_committed");
        }
        producer.sendOffsetsToTransaction(Map.of(new TopicPartition(topic, 0), new OffsetAndMetadata(offset)), outsider.groupMetadata());
    }

    private String committed(String group, String topic) {
        try (var consumer = consumer(group, "read_committed")) {
            var partition = new TopicPartition(topic, 0);
            var committed = consumer.committed(Set.of(partition)).get(partition);
            return committed == null ? "-1" : Long.toString(committed.offset());
        }
    }

    private String read(String topic, String level, List<String> awaited) {
        try (var consumer = consumer(null, level)) {
            consumer.assign(List.of(new TopicPartition(topic, 0), new TopicPartition(topic, 1)));
            List<String> values = new ArrayList<>();
            while (true) {
                boolean complete = values.containsAll(awaited);
                var records = consumer.poll(complete ? LINGER : POLL);
                records.forEach(record -> values.add(record.value()));
                if (complete && records.isEmpty()) {
                    return String.join(" ", values);
                }
            }
        }
    }

    private void copy(String id, String from, String to, int count, String end) throws Exception {
        init(id, "60000");
        try (var consumer = consumer(id, "read_committed")) {
            consumer.subscribe(List.of(from));
            List<String> values = new ArrayList<>();
            Map<TopicPartition, OffsetAndMetadata> offsets = new HashMap<>();
            while (values.size() < count) {
                for (var record : consumer.poll(POLL)) {
                    values.add(record.value());
                    offsets.put(new TopicPartition(from, record.partition()), new OffsetAndMetadata(record.offset() + 1));
                }
            }
            producer.beginTransaction();
            send(to, values);
            producer.sendOffsetsToTransaction(offsets, consumer.groupMetadata());
            run(List.of(end));
        }
    }

    private String run(List<String> words) throws Exception {
        switch (words.get(0)) {
            case "init" -> init(words.get(1), words.get(2));
            case "begin" -> producer.beginTransaction();
            case "send" -> send(words.get(1), words.subList(2, words.size()));
            case "offset" -> offset(words.get(1), words.get(2), Long.parseLong(words.get(3)));
            case "commit" -> producer.commitTransaction();
            case "abort" -> producer.abortTransaction();
            case "copy" -> copy(words.get(1), words.get(2), words.get(3), Integer.parseInt(words.get(4)), words.get(5));
            case "committed" -> {
                return committed(words.get(1), words.get(2));
            }
            case "read" -> {
                return read(words.get(1), words.get(2), words.subList(3, words.size()));
            }
            default -> throw new IllegalArgumentException(words.get(0));
        }
        return "";
    }

    public static void main(String[] arguments) throws Exception {
        Driver driver = new Driver(arguments[0], System.getProperty("group.protocol", "classic"));
        BufferedReader commands = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = commands.readLine()) != null; ) {
            try {
                System.out.println("ok " + driver.run(Arrays.asList(line.split(" "))));
            } catch (Exception error) {
                Throwable cause = error;
                while (cause.getCause() != null) {
                    cause = cause.getCause();
                }
                System.out.println("error " + cause.toString().replace('\n', ' '));
            }
        }
        Runtime.getRuntime().halt(0);
    }
}
