// A Samza job that sums the units of sales.py by shop. Its argument is a properties file.

import java.io.FileReader;
import java.util.HashMap;
import java.util.Map;
import java.util.Properties;
import org.apache.samza.application.TaskApplication;
import org.apache.samza.application.descriptors.TaskApplicationDescriptor;
import org.apache.samza.config.MapConfig;
import org.apache.samza.context.Context;
import org.apache.samza.runtime.LocalApplicationRunner;
import org.apache.samza.serializers.KVSerde;
import org.apache.samza.serializers.StringSerde;
import org.apache.samza.storage.kv.KeyValueStore;
import org.apache.samza.system.IncomingMessageEnvelope;
import org.apache.samza.system.OutgoingMessageEnvelope;
import org.apache.samza.system.SystemStream;
import org.apache.samza.system.kafka.descriptors.KafkaSystemDescriptor;
import org.apache.samza.task.InitableTask;
import org.apache.samza.task.MessageCollector;
import org.apache.samza.task.StreamTask;
import org.apache.samza.task.StreamTaskFactory;
import org.apache.samza.task.TaskCoordinator;

public class SamzaTotals implements TaskApplication {
    public static void main(String[] arguments) throws Exception {
        Properties file = new Properties();
        try (FileReader reader = new FileReader(arguments[0])) {
            file.load(reader);
        }
        Map<String, String> settings = new HashMap<>();
        file.stringPropertyNames().forEach(key -> settings.put(key, file.getProperty(key)));
        LocalApplicationRunner runner = new LocalApplicationRunner(new SamzaTotals(), new MapConfig(settings));
        runner.run();
        runner.waitForFinish();
        // The input is endless, so the job has failed.
        System.exit(1);
    }

    @Override
    public void describe(TaskApplicationDescriptor job) {
        KafkaSystemDescriptor kafka = new KafkaSystemDescriptor("kafka");
        KVSerde<String, String> text = KVSerde.of(new StringSerde(), new StringSerde());
        job.withInputStream(kafka.getInputDescriptor("sales", text))
                .withOutputStream(kafka.getOutputDescriptor("by-shop", text))
                .withTaskFactory((StreamTaskFactory) Sum::new);
    }

    static class Sum implements StreamTask, InitableTask {
        private static final SystemStream OUTPUT = new SystemStream("kafka", "by-shop");
        private KeyValueStore<String, String> totals;

        @Override
        @SuppressWarnings("unchecked")
        public void init(Context context) {
            totals = (KeyValueStore<String, String>) context.getTaskContext().getStore("totals");
        }

        @Override
        public void process(IncomingMessageEnvelope sale, MessageCollector collector, TaskCoordinator coordinator) {
            String shop = (String) sale.getKey();
            long units = Long.parseLong(((String) sale.getMessage()).split(",")[1]);
            String before = totals.get(shop);
            String total = Long.toString(units + (before == null ? 0 : Long.parseLong(before)));
            totals.put(shop, total);
            collector.send(new OutgoingMessageEnvelope(OUTPUT, shop, total));
        }
    }
}
