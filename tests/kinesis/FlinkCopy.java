// A Flink job that prints the key and data of each record of the stream "orders" with the key's count, and copies it to the stream "copies".
// Its arguments are settings, as KEY=VALUE. `source.class` selects the source.

import java.util.Properties;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.functions.RichMapFunction;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.configuration.ConfigurationUtils;
import org.apache.flink.connector.kinesis.sink.KinesisStreamsSink;
import org.apache.flink.connector.kinesis.source.KinesisStreamsSource;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.connectors.kinesis.FlinkKinesisConsumer;

public class FlinkCopy {
    static String key(String data) {
        return data.split(":")[0];
    }

    // The counts are part of each checkpoint, so they stay exact when Flink restarts its tasks.
    static class Count extends RichMapFunction<String, String> {
        @Override
        public String map(String data) throws Exception {
            var count = getRuntimeContext().getState(new ValueStateDescriptor<>("count", Types.LONG));
            count.update(count.value() == null ? 1 : count.value() + 1);
            System.out.println(key(data) + " " + data + " " + count.value());
            return data;
        }
    }

    static DataStream<String> read(StreamExecutionEnvironment job, Properties settings) {
        if (settings.getProperty("source.class").equals("FlinkKinesisConsumer")) {
            return job.addSource(new FlinkKinesisConsumer<>("orders", new SimpleStringSchema(), settings));
        }
        var source = KinesisStreamsSource.<String>builder()
                .setStreamArn(settings.getProperty("source.arn"))
                .setSourceConfig(ConfigurationUtils.createConfiguration(settings))
                .setDeserializationSchema(new SimpleStringSchema())
                .build();
        return job.fromSource(source, WatermarkStrategy.noWatermarks(), "orders", Types.STRING);
    }

    public static void main(String[] arguments) throws Exception {
        Properties settings = new Properties();
        for (String argument : arguments) {
            String[] pair = argument.split("=", 2);
            settings.setProperty(pair[0], pair[1]);
        }
        var sink = KinesisStreamsSink.<String>builder()
                .setStreamName("copies")
                .setKinesisClientProperties(settings)
                .setSerializationSchema(new SimpleStringSchema())
                .setPartitionKeyGenerator(FlinkCopy::key)
                .setMaxTimeInBufferMS(200)
                .build();
        var job = StreamExecutionEnvironment.getExecutionEnvironment(ConfigurationUtils.createConfiguration(settings));
        read(job, settings).keyBy(FlinkCopy::key).map(new Count()).sinkTo(sink);
        job.execute("copy");
    }
}
