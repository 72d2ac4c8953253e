// Runs a file of Flink SQL in this process. Its arguments are a properties file, with Flink's settings and `bootstrap`, and the SQL file.

import java.io.FileReader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Properties;
import org.apache.flink.configuration.ConfigurationUtils;
import org.apache.flink.table.api.TableEnvironment;

public class RunSql {
    // A semicolon ends a statement, except within a statement set, which must come last.
    static final String SET = "EXECUTE STATEMENT SET";

    public static void main(String[] arguments) throws Exception {
        Properties settings = new Properties();
        try (FileReader file = new FileReader(arguments[0])) {
            settings.load(file);
        }
        String sql = Files.readString(Path.of(arguments[1])).replace("${bootstrap}", settings.getProperty("bootstrap"));
        TableEnvironment flink = TableEnvironment.create(ConfigurationUtils.createConfiguration(settings));
        for (String statement : sql.substring(0, sql.indexOf(SET)).strip().split(";(\n|$)")) {
            flink.executeSql(statement);
        }
        flink.executeSql(sql.substring(sql.indexOf(SET))).await();
    }
}
