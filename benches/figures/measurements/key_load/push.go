// The endpoint of a push subscription.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"net"
	"net/http"
	"sync/atomic"
	"time"
)

// Has the broker push -queue to this process, until each of the -records jobs that `publish` has written has arrived once.
func pushLoad() any {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(err)

	var total atomic.Int64
	seen := make([]atomic.Bool, *records)
	started, finished := make(chan time.Time, 1), make(chan time.Time, 1)
	endpoint := http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, request *http.Request) {
		var envelope struct{ Message struct{ Data []byte } }
		check(json.NewDecoder(request.Body).Decode(&envelope))
		if seen[verifiedNumber(envelope.Message.Data)].Swap(true) {
			log.Fatalf("a job has arrived twice: %s", envelope.Message.Data)
		}

		switch total.Add(1) {
		case 1:
			started <- time.Now()
		case int64(*records):
			finished <- time.Now()
		}
	})}
	go endpoint.Serve(listener)
	defer endpoint.Shutdown(context.Background())

	server, err := dial(*address)
	check(err)
	body := fmt.Sprintf(`{"pushConfig":{"pushEndpoint":"http://%s/"}}`, listener.Addr())
	head := requestHead("POST", "/v1/projects/default/subscriptions/"+*queue+":modifyPushConfig")
	_, err = server.Write(appendBody([]byte(head), body))
	check(err)
	appendResponse(nil, server)

	began := <-started
	return map[string]float64{"seconds": (<-finished).Sub(began).Seconds(), "records": float64(total.Load())}
}
