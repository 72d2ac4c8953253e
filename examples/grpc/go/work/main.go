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

func settlement(leased *pb.LeasedRecords, outcome pb.Outcome, reason string) *pb.Settlement {
	offset := leased.Records[0].Offset
	return &pb.Settlement{Token: leased.Token, FirstOffset: offset, LastOffset: offset, Outcome: outcome, Reason: reason}
}

func report(failures []*pb.SettleFailure) {
	for _, failure := range failures {
		log.Println("the job may run again:", failure.Error)
	}
}

// settle returns the settlements if the call fails.
func settle(client pb.QueueServiceClient, settlements ...*pb.Settlement) []*pb.Settlement {
	if len(settlements) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	response, err := client.Settle(ctx, &pb.SettleRequest{Queue: receive.Queue, Settlements: settlements})
	if err != nil {
		log.Println("the job may run again:", err)
		return settlements
	}
	report(response.Failures)
	return nil
}

// run extends the lease while the job runs, and returns its outcome. A job that returns an error is retried.
func run(client pb.QueueServiceClient, leased *pb.LeasedRecords, lease time.Duration) *pb.Settlement {
	result := make(chan error)
	go func() { result <- handle(leased.Records[0].Record) }()
	for {
		select {
		case <-time.After(lease / 3):
			settle(client, settlement(leased, pb.Outcome_OUTCOME_EXTEND, ""))
		case err := <-result:
			if err != nil {
				log.Println("the job failed:", err)
				return settlement(leased, pb.Outcome_OUTCOME_RELEASE, err.Error())
			}
			return settlement(leased, pb.Outcome_OUTCOME_ACCEPT, "")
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
		if err != nil {
			receive.Settlements = settle(client, receive.Settlements...)
			if retry.IsFinal(err) {
				log.Fatal(err)
			}
			log.Println("reconnecting:", err)
			backoff.Wait()
			continue
		}
		report(response.Failures)

		// A job's outcome travels with the request for the next job, which then does not wait.
		receive.Settlements = nil
		for _, leased := range response.Leased {
			outcome := run(client, leased, time.Duration(response.LeaseMs)*time.Millisecond)
			receive.Settlements = append(receive.Settlements, outcome)
		}
	}
	settle(client, receive.Settlements...)
}
