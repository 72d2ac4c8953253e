// Prints the committed records of partition 0 for followers.py.
// The arguments are franz or sarama, the bootstrap servers, a rack, a topic and an offset.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func withFranz(brokers []string, rack, topic string, offset int64) {
	start := map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(offset)}}
	client := must(kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.Rack(rack), kgo.ConsumePartitions(start),
		kgo.ConsumeResetOffset(kgo.NoResetOffset()), kgo.FetchIsolationLevel(kgo.ReadCommitted())))
	for {
		fetches := client.PollFetches(context.Background())
		if err := fetches.Err(); err != nil {
			log.Fatal(err)
		}
		fetches.EachRecord(func(record *kgo.Record) { fmt.Printf("record %d %s\n", record.Offset, record.Value) })
	}
}

func withSarama(brokers []string, rack, topic string, offset int64) {
	config := sarama.NewConfig()
	config.Version, config.RackID, config.Consumer.IsolationLevel = sarama.V3_6_0_0, rack, sarama.ReadCommitted
	partition := must(must(sarama.NewConsumer(brokers, config)).ConsumePartition(topic, 0, offset))
	for message := range partition.Messages() {
		fmt.Printf("record %d %s\n", message.Offset, message.Value)
	}
	log.Fatal("the partition's consumer has stopped")
}

func main() {
	consume := map[string]func([]string, string, string, int64){"franz": withFranz, "sarama": withSarama}[os.Args[1]]
	consume(strings.Split(os.Args[2], ","), os.Args[3], os.Args[4], must(strconv.ParseInt(os.Args[5], 10, 64)))
}
