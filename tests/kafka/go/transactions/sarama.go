package main

import (
	"context"
	"errors"
	"time"

	"github.com/IBM/sarama"
)

type shopify struct {
	brokers  []string
	producer sarama.SyncProducer
}

func consumerConfig(committed bool) *sarama.Config {
	config := sarama.NewConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Enable = false
	if committed {
		config.Consumer.IsolationLevel = sarama.ReadCommitted
	}
	return config
}

func (of *shopify) init(id string, timeout time.Duration) (err error) {
	config := sarama.NewConfig()
	config.Net.MaxOpenRequests = 1
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	config.Producer.Idempotent = true
	config.Producer.Partitioner = sarama.NewManualPartitioner
	config.Producer.Transaction.ID = id
	config.Producer.Transaction.Timeout = timeout
	of.producer, err = sarama.NewSyncProducer(of.brokers, config)
	return err
}

func (of *shopify) begin() error { return of.producer.BeginTxn() }

func (of *shopify) send(topic string, values []string) error {
	var messages []*sarama.ProducerMessage
	for _, value := range values {
		messages = append(messages, &sarama.ProducerMessage{Topic: topic, Partition: partitionOf(value), Value: sarama.StringEncoder(value)})
	}
	err := of.producer.SendMessages(messages)
	if each := (sarama.ProducerErrors{}); errors.As(err, &each) {
		return each[0]
	}
	return err
}

func (of *shopify) end(commit bool) error {
	if commit {
		return of.producer.CommitTxn()
	}
	return of.producer.AbortTxn()
}

func (of *shopify) follow(ctx context.Context, topic string, committed bool, values chan<- string) error {
	consumer, err := sarama.NewConsumer(of.brokers, consumerConfig(committed))
	if err != nil {
		return err
	}
	defer consumer.Close()
	for partition := range int32(2) {
		reader, err := consumer.ConsumePartition(topic, partition, sarama.OffsetOldest)
		if err != nil {
			return err
		}
		defer reader.AsyncClose()
		go func() {
			for message := range reader.Messages() {
				values <- string(message.Value)
			}
		}()
	}
	<-ctx.Done()
	return nil
}

// A claimHandler handles partition 0, which has all records.
type claimHandler func(sarama.ConsumerGroupSession, <-chan *sarama.ConsumerMessage)

func (claimHandler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (claimHandler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (handle claimHandler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	if claim.Partition() == 0 {
		handle(session, claim.Messages())
	} else {
		<-session.Context().Done()
	}
	return nil
}

func (of *shopify) copy(id, from, to string, count int, commit bool) error {
	if err := of.init(id, time.Minute); err != nil {
		return err
	}
	member, err := sarama.NewConsumerGroup(of.brokers, id, consumerConfig(true))
	if err != nil {
		return err
	}
	defer member.Close()
	result := errors.New("the session ended before the records arrived")
	handler := claimHandler(func(session sarama.ConsumerGroupSession, messages <-chan *sarama.ConsumerMessage) {
		var values []string
		for message := range messages {
			if values = append(values, string(message.Value)); len(values) == count {
				group := sarama.NewConsumerGroupMetadataFromSession(session, id, nil)
				result = errors.Join(of.begin(), of.send(to, values), of.producer.AddMessageToTxnWithGroupMetadata(message, group, nil), of.end(commit))
				return
			}
		}
	})
	if err := member.Consume(context.Background(), []string{from}, handler); err != nil {
		return err
	}
	return result
}
