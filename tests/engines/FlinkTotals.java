// A Flink job that sums the units of sales.py by product, and writes each new total exactly once. Its argument is a properties file.

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.FileReader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Properties;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.RichMapFunction;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.java.tuple.Tuple2;
import org.apache.flink.configuration.ConfigurationUtils;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.sink.TransactionNamingStrategy;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.runtime.state.FunctionInitializationContext;
import org.apache.flink.runtime.state.FunctionSnapshotContext;
import org.apache.flink.streaming.api.checkpoint.CheckpointedFunction;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.operators.StreamingRuntimeContext;

public class FlinkTotals {
    static class Field implements SerializationSchema<Tuple2<String, Long>> {
        private final int index;

        Field(int index) {
            this.index = index;
        }

        @Override
        public byte[] serialize(Tuple2<String, Long> total) {
            return total.getField(index).toString().getBytes(UTF_8);
        }
    }

    /** If a file exists, this blocks the sink's task after its part of a checkpoint, so that it never commits that checkpoint. */
    static class Hold extends RichMapFunction<Tuple2<String, Long>, Tuple2<String, Long>> implements CheckpointedFunction {
        private final String file;

        Hold(String file) {
            this.file = file;
        }

        @Override
        public Tuple2<String, Long> map(Tuple2<String, Long> total) {
            return total;
        }

        @Override
        public void initializeState(FunctionInitializationContext context) {}

        @Override
        public void snapshotState(FunctionSnapshotContext context) {
            Path held = Path.of(file + "-" + context.getCheckpointId());
            if (Files.exists(Path.of(file))) {
                // Timers run on the task's thread, which also handles the completion of a checkpoint.
                ((StreamingRuntimeContext) getRuntimeContext()).getProcessingTimeService().registerTimer(0, time -> {
                    Files.writeString(held, "");
                    Thread.sleep(Long.MAX_VALUE);
                });
            }
        }
    }

    public static void main(String[] arguments) throws Exception {
        Properties settings = new Properties();
        try (FileReader file = new FileReader(arguments[0])) {
            settings.load(file);
        }
        String brokers = settings.getProperty("bootstrap.servers");
        KafkaSource<String> sales = KafkaSource.<String>builder()
                .setBootstrapServers(brokers)
                .setTopics("sales")
                .setGroupId("totals")
                .setValueOnlyDeserializer(new SimpleStringSchema())
                .build();
        KafkaSink<Tuple2<String, Long>> totals = KafkaSink.<Tuple2<String, Long>>builder()
                .setBootstrapServers(brokers)
                .setRecordSerializer(KafkaRecordSerializationSchema.<Tuple2<String, Long>>builder()
                        .setTopic("by-product")
                        .setKeySerializationSchema(new Field(0))
                        .setValueSerializationSchema(new Field(1))
                        .build())
                .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
                .setTransactionalIdPrefix("totals")
                .setTransactionNamingStrategy(TransactionNamingStrategy.valueOf(settings.getProperty("transaction.naming")))
                .build();
        var job = StreamExecutionEnvironment.getExecutionEnvironment(ConfigurationUtils.createConfiguration(settings));
        job.fromSource(sales, WatermarkStrategy.noWatermarks(), "sales")
                .map(sale -> Tuple2.of(sale.split(",")[0], Long.parseLong(sale.split(",")[1])))
                .returns(Types.TUPLE(Types.STRING, Types.LONG))
                .keyBy(sale -> sale.f0, Types.STRING)
                .sum(1)
                .map(new Hold(settings.getProperty("hold.file")))
                .sinkTo(totals);
        job.execute("totals");
    }
}
