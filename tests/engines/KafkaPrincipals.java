// Prints tests/e2e/access/kafka_principals.tsv again, with the last column of each row as Java and Kafka's own mapper compute it.
//
// usage: java -cp 'KAFKA_JARS/*' KafkaPrincipals.java TABLE

import java.io.IOException;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HexFormat;
import javax.security.auth.x500.X500Principal;
import org.apache.kafka.common.security.ssl.SslPrincipalMapper;

public class KafkaPrincipals {
    public static void main(String[] arguments) throws IOException {
        PrintStream out = new PrintStream(System.out, true, StandardCharsets.UTF_8);
        for (String line : Files.readAllLines(Path.of(arguments[0]))) {
            String[] columns = line.split("\t", -1);
            if (!line.startsWith("#")) {
                columns[columns.length - 1] = result(columns);
            }
            out.println(String.join("\t", columns));
        }
    }

    private static String result(String[] columns) {
        switch (columns[0]) {
            case "subject":
                return new X500Principal(HexFormat.of().parseHex(columns[1])).getName();
            case "rules":
                try {
                    return SslPrincipalMapper.fromRules(columns[1]).getName(columns[2]);
                } catch (IOException noMatchingRule) {
                    return "(no match)";
                }
            case "unsupported":
                SslPrincipalMapper.fromRules(columns[1]);
                return "valid in Kafka";
            default:
                throw new IllegalArgumentException("unknown kind of row: " + columns[0]);
        }
    }
}
