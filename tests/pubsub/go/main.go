// The driver of the Go client: see ../programs.py.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
	"time"

	"cloud.google.com/go/pubsub/v2"
	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/api/option"
)

var ctx = context.Background()

func report(words ...any) {
	fmt.Println(append([]any{os.Args[1]}, words...)...)
}

func reportResult(err error, event, name string, words ...any) {
	if err != nil {
		report("failed", name, fmt.Sprintf("%q", err))
	} else {
		report(append([]any{event, name}, words...)...)
	}
}

func publish(publisher *pubsub.Publisher, key, data string) {
	result := publisher.Publish(ctx, &pubsub.Message{Data: []byte(data), OrderingKey: key, Attributes: map[string]string{"copy": data}})
	go func() {
		id, err := result.Get(ctx)
		reportResult(err, "published", publisher.String(), id, data)
	}()
}

func subscribe(subscriber *pubsub.Subscriber, name string) {
	var seen sync.Map
	subscriber.ReceiveSettings.MinDurationPerAckExtension = 10 * time.Second
	subscriber.ReceiveSettings.MaxDurationPerAckExtension = 10 * time.Second
	err := subscriber.Receive(ctx, func(_ context.Context, message *pubsub.Message) {
		data := string(message.Data)
		if _, again := seen.LoadOrStore(data, true); !again && strings.HasSuffix(data, "!") {
			report("nack", name, message.ID, message.OrderingKey, data, message.Attributes["copy"])
			message.Nack()
			return
		}
		report("ack", name, message.ID, message.OrderingKey, data, message.Attributes["copy"])
		result := message.AckWithResult()
		go func() {
			if status, err := result.Get(ctx); err == nil && status == pubsub.AcknowledgeStatusSuccess {
				report("confirmed", name, message.ID)
			}
		}()
	})
	report("failed", name, err)
}

func main() {
	client, err := pubsub.NewClient(ctx, "shop", option.WithEndpoint(os.Args[2]), option.WithTelemetryDisabled())
	if err != nil {
		log.Fatal(err)
	}
	publishers := map[string]*pubsub.Publisher{}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		switch name := words[1]; words[0] {
		case "topic":
			_, err := client.TopicAdminClient.CreateTopic(ctx, &pubsubpb.Topic{Name: name})
			reportResult(err, "created", name)
		case "subscription":
			_, err := client.SubscriptionAdminClient.CreateSubscription(ctx, &pubsubpb.Subscription{
				Name:                      name,
				Topic:                     words[2],
				EnableMessageOrdering:     strings.Contains(name, "ordered"),
				EnableExactlyOnceDelivery: strings.Contains(name, "once"),
			})
			reportResult(err, "created", name)
		case "publish":
			if publishers[name] == nil {
				publishers[name] = client.Publisher(name)
				publishers[name].EnableMessageOrdering = true
				publishers[name].PublishSettings.Timeout = 10 * time.Minute
			}
			publish(publishers[name], words[2], words[3])
		case "subscribe":
			go subscribe(client.Subscriber(name), name)
		}
	}
}
