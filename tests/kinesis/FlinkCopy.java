// A Flink job that prints the key and data of each record of the stream "orders", and copies it to the stream "copies".
// Its arguments are settings, as KEY=VALUE.

import java.util.Properties;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.configuration.ConfigurationUtils;
import org.apache.flink.connector.kinesis.sink.KinesisStreamsSink;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.connectors.kinesis.FlinkKinesisConsumer;

public class FlinkCopy {
    static String key(String data) {
        return data.split(":")[0];
    }

    static String print(String data) {
        System.out.println(key(data) + " " + data);
        return data;
    }

    public static void main(String[] arguments) throws Exception {
        Properties settings = new Properties();
        for (String argument : arguments) {
            String[] pair = argument.split("=", 2);
            settings.setProperty(pair[0], pair[1]);
        }
        var source = new FlinkKinesisConsumer<>("orders", new SimpleStringSchema(), settings);
        var sink = KinesisStreamsSink.<String>builder()
                .setStreamName("copies")
                .setKinesisClientProperties(settings)
                .setSerializationSchema(new SimpleStringSchema())
                .setPartitionKeyGenerator(FlinkCopy::key)
                .setMaxTimeInBufferMS(200)
                .build();
        var job = StreamExecutionEnvironment.getExecutionEnvironment(ConfigurationUtils.createConfiguration(settings));
        job.addSource(source).map(FlinkCopy::print).sinkTo(sink);
        job.execute("copy");
    }
}
