// Works on a queue, one job at a time, until SIGTERM or Ctrl-C.
package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"shop/broker"
	pb "shop/caudal/v1"
	"shop/retry"
)

var receive = &pb.ReceiveRequest{
	Queue: "couriers", Receiver: "courier-" + rand.Text(), MaxRecords: 1, MaxWaitMs: 1000, Format: pb.FetchFormat_FETCH_FORMAT_RECORDS,
}

func handle(record *pb.Record) error {
	fmt.Printf("%s %s\n", record.Key, record.Value)
	return nil
}

func settle(client pb.QueueServiceClient, leased *pb.LeasedRecords, outcome pb.Outcome, reason string) {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	offset := leased.Records[0].Offset
	settlement := &pb.Settlement{Token: leased.Token, FirstOffset: offset, LastOffset: offset, Outcome: outcome, Reason: reason}
	response, err := client.Settle(ctx, &pb.SettleRequest{Queue: receive.Queue, Settlements: []*pb.Settlement{settlement}})
	if err != nil {
		log.Println("the job may run again:", err)
	}
	for _, failure := range response.GetFailures() {
		log.Println("the job may run again:", failure.Error)
	}
}

// run extends the lease while the job runs. A job that returns an error is retried.
func run(client pb.QueueServiceClient, leased *pb.LeasedRecords, lease time.Duration) {
	result := make(chan error)
	go func() { result <- handle(leased.Records[0].Record) }()
	for {
		select {
		case <-time.After(lease / 3):
			settle(client, leased, pb.Outcome_OUTCOME_EXTEND, "")
		case err := <-result:
			if err != nil {
				log.Println("the job failed:", err)
				settle(client, leased, pb.Outcome_OUTCOME_RELEASE, err.Error())
			} else {
				settle(client, leased, pb.Outcome_OUTCOME_ACCEPT, "")
			}
			return
		}
	}
}

func main() {
	stopping, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()
	conn, err := broker.Connect()
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close()

	client := pb.NewQueueServiceClient(conn)
	var backoff retry.Backoff
	for stopping.Err() == nil {
		// The signal does not cancel the call, whose response may already hold a lease.
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		response, err := client.Receive(ctx, receive)
		cancel()
		if retry.IsFinal(err) {
			log.Fatal(err)
		}
		if err != nil {
			log.Println("reconnecting:", err)
			backoff.Wait()
			continue
		}
		for _, leased := range response.Leased {
			run(client, leased, time.Duration(response.LeaseMs)*time.Millisecond)
		}
	}
}
