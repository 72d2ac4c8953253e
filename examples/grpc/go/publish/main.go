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
)

const attempts = 10

var temporary = []codes.Code{codes.Unavailable, codes.DeadlineExceeded, codes.ResourceExhausted}

func publish(client pb.StreamServiceClient, request *pb.PublishRequest) (*pb.PublishResponse, error) {
	for attempt := 1; ; attempt++ {
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		response, err := client.Publish(ctx, request)
		cancel()
		if attempt == attempts || !slices.Contains(temporary, status.Code(err)) {
			return response, err
		}
		log.Println("retrying:", err)
		time.Sleep(time.Second)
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
