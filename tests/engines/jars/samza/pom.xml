<!-- Apache Samza, for SamzaTotals.java. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>caudal</groupId>
  <artifactId>engine-samza</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <!-- First, so that it overrides the older version of Samza's dependencies. -->
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-api</artifactId><version>1.7.36</version></dependency>
    <dependency><groupId>org.apache.samza</groupId><artifactId>samza-api</artifactId><version>1.8.0</version></dependency>
    <dependency><groupId>org.apache.samza</groupId><artifactId>samza-core_2.12</artifactId><version>1.8.0</version></dependency>
    <dependency><groupId>org.apache.samza</groupId><artifactId>samza-kafka_2.12</artifactId><version>1.8.0</version></dependency>
    <dependency><groupId>org.apache.samza</groupId><artifactId>samza-kv_2.12</artifactId><version>1.8.0</version></dependency>
    <dependency><groupId>org.apache.samza</groupId><artifactId>samza-kv-rocksdb_2.12</artifactId><version>1.8.0</version></dependency>
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>1.7.36</version></dependency>
    <!-- With this scope it is left out, and the job logs through slf4j-simple. -->
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-log4j12</artifactId><version>1.7.25</version><scope>provided</scope></dependency>
  </dependencies>
</project>
