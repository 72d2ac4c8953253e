// A KCL worker that prints the key and data of each record of the stream "orders".
// usage: KclWorker KINESIS_ENDPOINT MOTO_ENDPOINT polling|fan-out

import static java.nio.charset.StandardCharsets.UTF_8;

import java.net.URI;
import software.amazon.awssdk.services.cloudwatch.CloudWatchAsyncClient;
import software.amazon.awssdk.services.dynamodb.DynamoDbAsyncClient;
import software.amazon.awssdk.services.kinesis.KinesisAsyncClient;
import software.amazon.kinesis.common.ConfigsBuilder;
import software.amazon.kinesis.common.InitialPositionInStream;
import software.amazon.kinesis.common.InitialPositionInStreamExtended;
import software.amazon.kinesis.common.KinesisClientUtil;
import software.amazon.kinesis.coordinator.Scheduler;
import software.amazon.kinesis.exceptions.KinesisClientLibException;
import software.amazon.kinesis.lifecycle.events.*;
import software.amazon.kinesis.metrics.NullMetricsFactory;
import software.amazon.kinesis.processor.RecordProcessorCheckpointer;
import software.amazon.kinesis.processor.ShardRecordProcessor;
import software.amazon.kinesis.processor.SingleStreamTracker;
import software.amazon.kinesis.retrieval.polling.PollingConfig;

public class KclWorker implements ShardRecordProcessor {
    private long records;

    @Override
    public void processRecords(ProcessRecordsInput input) {
        input.records().forEach(record -> System.out.println(record.partitionKey() + " " + UTF_8.decode(record.data())));
        records += input.records().size();
        if (records >= 100) checkpoint(input.checkpointer());
    }

    @Override
    public void shardEnded(ShardEndedInput input) {
        checkpoint(input.checkpointer());
    }

    private void checkpoint(RecordProcessorCheckpointer checkpointer) {
        try {
            checkpointer.checkpoint();
            records = 0;
        } catch (KinesisClientLibException error) {
            throw new IllegalStateException(error);
        }
    }

    @Override
    public void initialize(InitializationInput input) {}

    @Override
    public void leaseLost(LeaseLostInput input) {}

    @Override
    public void shutdownRequested(ShutdownRequestedInput input) {}

    public static void main(String[] arguments) {
        URI broker = URI.create(arguments[0]), moto = URI.create(arguments[1]);
        var kinesis = KinesisClientUtil.createKinesisAsyncClient(KinesisAsyncClient.builder().endpointOverride(broker));
        var dynamoDb = DynamoDbAsyncClient.builder().endpointOverride(moto).build();
        var cloudWatch = CloudWatchAsyncClient.builder().endpointOverride(moto).build();
        var start = InitialPositionInStreamExtended.newInitialPosition(InitialPositionInStream.TRIM_HORIZON);
        var configs = new ConfigsBuilder(new SingleStreamTracker("orders", start), "billing", kinesis, dynamoDb, cloudWatch, "worker", KclWorker::new);

        var coordinator = configs.coordinatorConfig().parentShardPollIntervalMillis(200).shardConsumerDispatchPollIntervalMillis(200);
        var leases = configs.leaseManagementConfig().failoverTimeMillis(3000).leaseAssignmentIntervalMillis(1000L);
        leases.workerUtilizationAwareAssignmentConfig().disableWorkerMetrics(true);
        var metrics = configs.metricsConfig().metricsFactory(new NullMetricsFactory());
        var retrieval = configs.retrievalConfig();
        if (arguments[2].equals("polling")) {
            retrieval.retrievalSpecificConfig(new PollingConfig("orders", kinesis).idleTimeBetweenReadsInMillis(200));
        }
        new Scheduler(configs.checkpointConfig(), coordinator, leases, configs.lifecycleConfig(), metrics, configs.processorConfig(), retrieval).run();
    }
}
