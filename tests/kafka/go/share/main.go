// franz-go's share consumer: two workers accept, release, renew or reject records until the group has no lag.
//
//	share HOST:PORT[,HOST:PORT...] NAME [PID]
//
// NAME is an empty topic with one partition, and a share group or queue that starts at its first record.
// PID is a broker that is killed when half of the records are handled.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const records = 400

var (
	handled, confirmed [records]atomic.Bool
	count              atomic.Int32
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func connect(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(strings.Split(os.Args[1], ",")...))...)
	check(err)
	return client
}

func work(ctx context.Context, name string, victim int) {
	var failed atomic.Bool
	client := connect(kgo.ShareGroup(name), kgo.ConsumeTopics(name), kgo.ShareMaxRecords(20),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			if victim == 0 {
				check(results.Error())
			}
			failed.CompareAndSwap(false, !results.Ok())
		}))
	defer client.Close()
	for ctx.Err() == nil {
		var finished []int
		for _, record := range client.PollFetches(ctx).Records() {
			n, err := strconv.Atoi(string(record.Value))
			check(err)
			switch {
			case confirmed[n].Load():
				log.Fatalf("record %d was delivered after its acknowledgement was confirmed", n)
			case n%100 == 1 && record.DeliveryCount() == 1:
				record.Ack(kgo.AckRelease)
				continue
			case n%100 == 2:
				record.Ack(kgo.AckRenew)
				check(client.FlushAcks(context.Background()))
				record.Ack(kgo.AckAccept)
			case n%100 == 3:
				record.Ack(kgo.AckReject)
			default:
				record.Ack(kgo.AckAccept)
			}
			finished = append(finished, n)
			if !handled[n].Swap(true) && count.Add(1) == records/2 && victim > 0 {
				check(syscall.Kill(victim, syscall.SIGKILL))
			}
		}
		if client.FlushAcks(ctx) == nil && !failed.Swap(false) {
			for _, n := range finished {
				confirmed[n].Store(true)
			}
		}
	}
}

func isDrained(ctx context.Context, client *kgo.Client, name string) bool {
	groups, err := kadm.NewClient(client).DescribeShareGroupOffsets(ctx, name)
	// Apache Kafka's stored start offset can stay behind finished records.
	offset, found := groups[name].Offsets[name][0]
	return err == nil && found && offset.Err == nil && offset.Lag == 0
}

func main() {
	name, victim := os.Args[2], 0
	if len(os.Args) > 3 {
		pid, err := strconv.Atoi(os.Args[3])
		check(err)
		victim = pid
	}
	time.AfterFunc(90*time.Second, func() { log.Fatalf("timed out after %d of %d records", count.Load(), records) })
	ctx, stop := context.WithCancel(context.Background())
	client := connect(kgo.DefaultProduceTopic(name))
	defer client.Close()
	var values []*kgo.Record
	for n := range records {
		values = append(values, kgo.StringRecord(strconv.Itoa(n)))
	}
	check(client.ProduceSync(ctx, values...).FirstErr())
	var workers sync.WaitGroup
	for range 2 {
		workers.Go(func() { work(ctx, name, victim) })
	}
	for count.Load() < records || !isDrained(ctx, client, name) {
		time.Sleep(50 * time.Millisecond)
	}
	stop()
	workers.Wait()
	fmt.Println(records, "records, handled by franz-go's share consumer")
}
