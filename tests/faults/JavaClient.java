// The unmodified Java client as a process of fault scripts: see kafka_clients.py.
//
//     JavaClient produce ADDRESSES TOPIC
//     JavaClient new-producers TOPIC
//     JavaClient consume ADDRESSES TOPIC GROUP NUMBER PROTOCOL [ASSIGNOR]

import java.io.BufferedReader;
import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.errors.WakeupException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class JavaClient {
    /** Each write is one system call: a sheet that several processes write to has every line as a whole. */
    static final FileOutputStream OUT = new FileOutputStream(FileDescriptor.out);

    public static void main(String[] words) throws Exception {
        if (words[0].equals("produce")) {
            produce(words[1], words[2]);
        } else if (words[0].equals("new-producers")) {
            newProducers(words[1]);
        } else {
            consume(words);
        }
    }

    static void write(String text) throws IOException {
        OUT.write(text.getBytes(StandardCharsets.UTF_8));
    }

    /** Each line of the input is `PARTITION VALUE`, each of the output `PARTITION OFFSET VALUE`, with tabs. */
    static void produce(String brokers, String topic) throws Exception {
        Map<String, Object> settings = Map.of("bootstrap.servers", brokers, "linger.ms", 5);
        AtomicReference<Exception> failed = new AtomicReference<>();
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
            for (String line = input.readLine(); line != null; line = input.readLine()) {
                int tab = line.indexOf('\t');
                int partition = Integer.parseInt(line.substring(0, tab));
                String value = line.substring(tab + 1);
                producer.send(new ProducerRecord<>(topic, partition, null, value), (told, error) -> {
                    try {
                        if (error != null) {
                            throw error;
                        }
                        write(partition + "\t" + told.offset() + "\t" + value + "\n");
                    } catch (Exception why) {
                        failed.compareAndSet(null, why);
                    }
                });
            }
        }
        if (failed.get() != null) {
            throw failed.get();
        }
    }

    /** For each line `ADDRESSES VALUE`, a new producer writes the value to every partition. That saves the start of a JVM. */
    static void newProducers(String topic) throws Exception {
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] words = line.split(" ");
            Map<String, Object> settings = Map.of("bootstrap.servers", words[0]);
            try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
                for (var partition : producer.partitionsFor(topic)) {
                    producer.send(new ProducerRecord<>(topic, partition.partition(), null, words[1])).get();
                }
            }
            write("ok\n");
        }
    }

    /** Writes down what it handles, then commits it. */
    static void consume(String[] words) throws Exception {
        Map<String, Object> settings = new HashMap<>(Map.of(
                "bootstrap.servers", words[1],
                "group.id", words[3],
                "group.protocol", words[5],
                "client.id", "java-" + words[4],
                "enable.auto.commit", "false",
                "auto.offset.reset", "earliest"));
        if (words.length > 6) {
            settings.put("session.timeout.ms", "10000");
            settings.put("partition.assignment.strategy", words[6]);
        }
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        Thread reader = Thread.currentThread();
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            consumer.wakeup();
            try {
                reader.join();
            } catch (InterruptedException stop) {
                reader.interrupt();
            }
        }));
        try {
            consumer.subscribe(List.of(words[2]));
            while (true) {
                ConsumerRecords<String, String> records = consumer.poll(Duration.ofMillis(200));
                StringBuilder handled = new StringBuilder();
                for (ConsumerRecord<String, String> record : records) {
                    handled.append("\nhandle\t").append(words[4]).append('\t').append(record.partition());
                    handled.append('\t').append(record.offset()).append('\t').append(record.value()).append("\t.\n");
                }
                if (!records.isEmpty()) {
                    write(handled.toString());
                    commit(consumer);
                }
            }
        } catch (WakeupException told) {
            // It leaves its group below.
        } finally {
            consumer.close();
        }
    }

    /** Also when it is told to go meanwhile. */
    static void commit(KafkaConsumer<String, String> consumer) {
        try {
            consumer.commitSync();
        } catch (WakeupException told) {
            consumer.commitSync();
            throw told;
        }
    }
}
