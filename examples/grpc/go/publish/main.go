// Publishes two records. Their ids make a retry safe.
package main

import (
	"context"
	"fmt"
	"log"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"shop/broker"
	pb "shop/caudal/v1"
	"shop/retry"
)

const attempts = 20

// A false condition and a reused id are final too.
var conflicts = []codes.Code{codes.Aborted, codes.AlreadyExists}

func publish(client pb.StreamServiceClient, request *pb.PublishRequest) (*pb.PublishResponse, error) {
	var backoff retry.Backoff
	for attempt := 1; ; attempt++ {
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		response, err := client.Publish(ctx, request)
		cancel()
		if err == nil || attempt == attempts || retry.IsFinal(err) || slices.Contains(conflicts, status.Code(err)) {
			return response, err
		}
		log.Println("retrying:", err)
		backoff.Wait()
	}
}

func main() {
	conn, err := broker.Connect()
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close()

	response, err := publish(pb.NewStreamServiceClient(conn), &pb.PublishRequest{Topic: "shipments", Records: []*pb.Record{
		{Id: proto.String("scan-1"), Key: []byte("parcel-17"), Value: []byte("packed")},
		{Id: proto.String("scan-2"), Key: []byte("parcel-17"), Value: []byte("shipped")},
	}})
	if err != nil {
		log.Fatal(err)
	}
	if !response.IdsChecked {
		log.Fatal("the broker stored the records without checking their ids: upgrade it")
	}
	for _, position := range response.Positions {
		fmt.Printf("stored at %d@%d\n", position.Partition, position.Offset)
	}
}
