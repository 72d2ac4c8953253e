package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

type franz struct {
	brokers  []string
	producer *kgo.Client
}

// create gives each topic two partitions, and waits for their leaders.
func create(brokers, topics []string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...))
	if err != nil {
		return err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	created, err := admin.CreateTopics(context.Background(), 2, -1, nil, topics...)
	if err != nil {
		return err
	}
	if err := created.Error(); err != nil {
		return err
	}

	// A busy Apache Kafka responds before it leads the new partitions, and sarama soon gives up its retries.
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
		ends, err := admin.ListEndOffsets(context.Background(), topics...)
		if err == nil && ends.Error() == nil && len(ends) == len(topics) {
			return nil
		}
	}
	return fmt.Errorf("the partitions of %v have no leaders after a minute", topics)
}

func (of *franz) options(id string, more ...kgo.Opt) []kgo.Opt {
	return append(more, kgo.SeedBrokers(of.brokers...), kgo.TransactionalID(id), kgo.RecordPartitioner(kgo.ManualPartitioner()))
}

func (of *franz) init(id string, timeout time.Duration) (err error) {
	if of.producer, err = kgo.NewClient(of.options(id, kgo.TransactionTimeout(timeout))...); err == nil {
		_, _, err = of.producer.ProducerID(context.Background())
	}
	return err
}

func (of *franz) begin() error { return of.producer.BeginTransaction() }

func (of *franz) send(topic string, values []string) error {
	var records []*kgo.Record
	for _, value := range values {
		records = append(records, &kgo.Record{Topic: topic, Partition: partitionOf(value), Value: []byte(value)})
	}
	return of.producer.ProduceSync(context.Background(), records...).FirstErr()
}

func (of *franz) end(commit bool) error {
	return of.producer.EndTransaction(context.Background(), kgo.TransactionEndTry(commit))
}

func (of *franz) follow(ctx context.Context, topic string, committed bool, values chan<- string) error {
	level := kgo.ReadUncommitted()
	if committed {
		level = kgo.ReadCommitted()
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(of.brokers...), kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(level))
	if err != nil {
		return err
	}
	defer client.Close()
	for {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		fetches.EachRecord(func(record *kgo.Record) { values <- string(record.Value) })
	}
}

func (of *franz) copy(id, from, to string, count int, commit bool) error {
	ctx := context.Background()
	session, err := kgo.NewGroupTransactSession(
		of.options(id, kgo.ConsumerGroup(id), kgo.ConsumeTopics(from), kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
	if err != nil {
		return err
	}
	defer session.Close()
	var values []string
	for len(values) < count {
		fetches := session.PollRecords(ctx, count-len(values))
		if err := fetches.Err(); err != nil {
			return err
		}
		fetches.EachRecord(func(record *kgo.Record) { values = append(values, string(record.Value)) })
	}
	if err := session.Begin(); err != nil {
		return err
	}
	of.producer = session.Client()
	if err := of.send(to, values); err != nil {
		return err
	}
	committed, err := session.End(ctx, kgo.TransactionEndTry(commit))
	if err == nil && committed != commit {
		return errors.New("the session aborted the transaction")
	}
	return err
}
