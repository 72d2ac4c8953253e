package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/segmentio/kafka-go"
)

func kafkaGoProduce(address, topic, codec string, values []string) error {
	writer := &kafka.Writer{Addr: kafka.TCP(address), Topic: topic, RequiredAcks: kafka.RequireAll, BatchTimeout: 50 * time.Millisecond}
	if err := writer.Compression.UnmarshalText([]byte(codec)); err != nil {
		return err
	}
	var messages []kafka.Message
	for _, value := range values {
		messages = append(messages, kafka.Message{Value: []byte(value)})
	}
	return errors.Join(writer.WriteMessages(context.Background(), messages...), writer.Close())
}

func kafkaGoConsume(address, topic, last string) error {
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: []string{address}, GroupID: topic, Topic: topic, MaxWait: 500 * time.Millisecond})
	for {
		// It commits each message before it returns it.
		message, err := reader.ReadMessage(context.Background())
		if err != nil {
			return err
		}
		fmt.Println(string(message.Value))
		if string(message.Value) == last {
			return reader.Close()
		}
	}
}
