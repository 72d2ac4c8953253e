// The load of paired.py, which builds it with the module in tests/pubsub/go. It prints a number of messages and their seconds.
package main

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"cloud.google.com/go/pubsub/v2"
	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/encoding/protowire"
)

const messageBytes, callsInFlight = 100, 8

var (
	address     = flag.String("address", "", "the broker")
	topic       = flag.String("topic", "", "an empty topic with one partition")
	mode        = flag.String("mode", "", "produce, publish, receive, put-json or put-cbor")
	keyed       = flag.Bool("keyed", false, "produce records with the keys that PutRecords uses")
	batch       = flag.Int("batch", 1000, "messages in a request")
	duration    = flag.Duration("duration", time.Second, "how long to produce or publish")
	backlog     = flag.Int("backlog", 0, "messages to receive, rounded up to whole batches")
	outstanding = flag.Int("outstanding", 0, "the subscriber's MaxOutstandingMessages")
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// preEncoded passes requests through and discards responses, so that the cost of the client does not hide that of the broker.
type preEncoded struct{}

func (preEncoded) Marshal(request any) ([]byte, error) { return request.([]byte), nil }
func (preEncoded) Unmarshal([]byte, any) error         { return nil }
func (preEncoded) Name() string                        { return "proto" }

func field(number protowire.Number, value []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), value)
}

// messages encodes a repeated field of messages, each with random bytes in one field.
func messages(repeated, data protowire.Number) (encoded []byte) {
	value := make([]byte, messageBytes)
	for index := range *batch {
		rand.Read(value)
		message := field(data, value)
		if *keyed {
			message = append(field(1, []byte(key(index))), message...)
		}
		encoded = append(encoded, field(repeated, message)...)
	}
	return encoded
}

func topicPath() string { return "projects/default/topics/" + *topic }

func request() (method string, body []byte) {
	if *mode != "produce" {
		return "/google.pubsub.v1.Publisher/Publish", append(field(1, []byte(topicPath())), messages(2, 1)...)
	}
	// A ProduceItem with the topic's name, partition 0 and PlainRecords.
	item := field(1, field(1, []byte(*topic)))
	item = protowire.AppendVarint(protowire.AppendTag(item, 2, protowire.VarintType), 0)
	return "/caudal.v1.ProduceService/Produce", field(2, append(item, field(4, messages(1, 2))...))
}

// sender returns a function that sends one batch.
func sender() func() {
	if strings.HasPrefix(*mode, "put-") {
		return putRecords()
	}
	connection, err := grpc.NewClient(*address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	check(err)
	method, body := request()
	return func() {
		check(connection.Invoke(context.Background(), method, body, nil, grpc.ForceCodec(preEncoded{})))
	}
}

// write sends requests while `more` is true of the messages begun and the time elapsed.
func write(more func(int, time.Duration) bool) (int, time.Duration) {
	send := sender()
	var begun, written atomic.Int64
	var callers sync.WaitGroup
	began := time.Now()
	for range callsInFlight {
		callers.Go(func() {
			for more(int(begun.Add(1)-1)**batch, time.Since(began)) {
				send()
				written.Add(int64(*batch))
			}
		})
	}
	callers.Wait()
	return int(written.Load()), time.Since(began)
}

// receive publishes a backlog, and measures until the official client has acknowledged each message and has stopped.
func receive() (int, time.Duration) {
	check(os.Setenv("PUBSUB_EMULATOR_HOST", *address))
	client, err := pubsub.NewClient(context.Background(), "default")
	check(err)
	subscriber := client.Subscriber(*topic)
	subscriber.ReceiveSettings.MaxOutstandingMessages = *outstanding
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	_, err = client.SubscriptionAdminClient.CreateSubscription(ctx, &pubsubpb.Subscription{Name: subscriber.String(), Topic: topicPath()})
	check(err)
	count, _ := write(func(begun int, _ time.Duration) bool { return begun < *backlog })

	var lock sync.Mutex
	seen := make(map[string]bool, count)
	began := time.Now()
	check(subscriber.Receive(ctx, func(_ context.Context, message *pubsub.Message) {
		message.Ack()
		lock.Lock()
		defer lock.Unlock()
		if seen[message.ID] = true; len(seen) == count {
			stop()
		}
	}))
	return len(seen), time.Since(began)
}

func main() {
	flag.Parse()
	if *address == "" {
		log.Fatal("-address is required")
	}
	var count int
	var elapsed time.Duration
	if *mode == "receive" {
		count, elapsed = receive()
	} else {
		count, elapsed = write(func(_ int, elapsed time.Duration) bool { return elapsed < *duration })
	}
	fmt.Println(count, elapsed.Seconds())
}
