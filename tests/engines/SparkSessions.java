// A Spark Structured Streaming job that counts the clicks of spark.py by user and session. Its argument is a properties file.

import static org.apache.spark.sql.functions.col;
import static org.apache.spark.sql.functions.session_window;

import java.io.FileReader;
import java.util.Properties;
import org.apache.spark.sql.SparkSession;

public class SparkSessions {
    public static void main(String[] arguments) throws Exception {
        Properties settings = new Properties();
        try (FileReader file = new FileReader(arguments[0])) {
            settings.load(file);
        }
        String brokers = settings.getProperty("bootstrap.servers");
        SparkSession spark = SparkSession.builder()
                .master("local[2]")
                .config("spark.driver.host", "127.0.0.1")
                .config("spark.ui.enabled", false)
                .config("spark.local.dir", "spark")
                .config("spark.sql.shuffle.partitions", 2)
                .getOrCreate();
        spark.readStream()
                .format("kafka")
                .option("kafka.bootstrap.servers", brokers)
                .option("subscribe", "clicks")
                .option("startingOffsets", "earliest")
                .load()
                .selectExpr("string(key) AS visitor", "timestamp_seconds(bigint(string(value))) AS time")
                .withWatermark("time", "1 minute")
                .groupBy(col("visitor"), session_window(col("time"), "30 seconds"))
                .count()
                .selectExpr("concat(visitor, '@', string(unix_seconds(session_window.start))) AS key", "string(count) AS value")
                .writeStream()
                .format("kafka")
                .option("kafka.bootstrap.servers", brokers)
                .option("topic", "sessions")
                .option("checkpointLocation", settings.getProperty("checkpoints"))
                .start()
                .awaitTermination();
    }
}
