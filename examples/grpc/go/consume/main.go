// Consumes in a group until SIGTERM or Ctrl-C.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"shop/broker"
	pb "shop/caudal/v1"
	"shop/retry"
)

var open = &pb.ConsumeOpen{GroupId: "tracking", Topics: []string{"shipments"}, ClientId: "tracker"}

func handle(record *pb.Record) error {
	fmt.Printf("%s %s\n", record.Key, record.Value)
	return nil
}

// consume handles the records of one stream, and returns its status. It exits if the handler fails.
func consume(stopping context.Context, client pb.StreamServiceClient) error {
	// The stream must outlive the signal, or the last acknowledgements are lost.
	ctx, end := context.WithCancelCause(context.Background())
	defer end(nil)
	stream, err := client.Consume(ctx)
	if err != nil {
		return err
	}
	// If a Send fails, Recv returns the reason.
	_ = stream.Send(&pb.ConsumeRequest{Message: &pb.ConsumeRequest_Open{Open: open}})

	// The status arrives behind the records, so read ahead. The buffer holds a whole window.
	records := make(chan *pb.ConsumedRecord, max(500, open.Window))
	go func() {
		for {
			response, err := stream.Recv()
			if err != nil {
				end(err)
				return
			}
			for _, consumed := range response.Records {
				records <- consumed
			}
		}
	}()

	heartbeat := time.Tick(time.Second)
	var failure error
	for failure == nil && stopping.Err() == nil && ctx.Err() == nil {
		select {
		case <-stopping.Done():
		case <-ctx.Done():
		case <-heartbeat: // Some proxies report the end of a stream only after the client's next message.
			_ = stream.Send(&pb.ConsumeRequest{Message: &pb.ConsumeRequest_Done{Done: 0}})
		case consumed := <-records:
			if failure = handle(consumed.Record); failure == nil {
				_ = stream.Send(&pb.ConsumeRequest{Message: &pb.ConsumeRequest_Done{Done: consumed.Sequence}})
			}
		}
	}

	_ = stream.CloseSend() // The broker commits and leaves the group.
	<-ctx.Done()
	if failure != nil {
		log.Fatal("cannot handle a record: ", failure)
	}
	return context.Cause(ctx)
}

func main() {
	stopping, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	context.AfterFunc(stopping, stop) // A second signal ends a handler that hangs.
	conn, err := broker.Connect()
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close()

	var backoff retry.Backoff
	for stopping.Err() == nil {
		err := consume(stopping, pb.NewStreamServiceClient(conn))
		if retry.IsFinal(err) {
			log.Fatal(err)
		}
		if err != io.EOF { // io.EOF is the status OK.
			log.Println("reconnecting:", err)
			backoff.Wait()
		}
	}
}
