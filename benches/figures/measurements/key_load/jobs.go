// Workers that take one job at a time from a backlog, and wait until the server confirms each outcome.
package main

import (
	"flag"
	"fmt"
	"log"
	"sync"
	"sync/atomic"
)

const outcomeAccept = 1

var (
	queue      = flag.String("queue", "", "jobs, push: the queue, or the consumer to create in NATS; consume: the group")
	isCombined = flag.Bool("combined", false, "jobs: send each outcome with the next Receive")
)

// Takes a job, passes its value to `handle`, and accepts it, for as long as `wantsMore` is true.
type worker func(server connection, wantsMore func() bool, handle func(value []byte))

func grpcWorker(server connection, wantsMore func() bool, handle func([]byte)) {
	c := newGrpcClient(server)
	name := []byte(server.LocalAddr().String())
	var request, outcome []byte
	settle := func() {
		request = appendField(appendField(appendField(request[:0], 1, []byte(*queue)), 2, outcome), 3, name)
		response, err := c.call("QueueService/Settle", request)
		check(err)
		eachField(response, []uint64{1}, failOutcome)
		outcome = outcome[:0]
	}

	for wantsMore() {
		for jobs := 0; jobs == 0; {
			// max_records, max_wait_ms, and records instead of batches
			request = appendField(appendField(request[:0], 1, []byte(*queue)), 2, name)
			request = appendNumber(appendNumber(appendNumber(request, 3, 1), 5, 1000), 9, 2)
			if len(outcome) > 0 {
				request = appendField(request, 11, outcome)
			}
			response, err := c.call("QueueService/Receive", request)
			check(err)
			eachField(response, []uint64{3}, failOutcome)

			// leased: token; records: offset, and record: value
			outcome = outcome[:0]
			eachField(response, []uint64{1, 4}, func(_ uint64, token []byte) { outcome = appendNumber(appendField(outcome, 1, token), 4, outcomeAccept) })
			eachField(response, []uint64{1, 7, 1}, func(offset uint64, _ []byte) { outcome = appendNumber(appendNumber(outcome, 2, offset), 3, offset) })
			eachField(response, []uint64{1, 7, 2, 2}, func(_ uint64, value []byte) { handle(value); jobs++ })
		}
		if !*isCombined {
			settle()
		}
	}
	if len(outcome) > 0 {
		settle()
	}
}

func failOutcome(uint64, []byte) {
	log.Fatal("the broker has rejected an outcome")
}

var consumerCreation sync.Once

func natsWorker(server connection, wantsMore func() bool, handle func([]byte)) {
	c := newNatsClient(server)
	name := *topic + "." + *queue
	consumerCreation.Do(func() {
		settings := fmt.Appendf(nil, `{"stream_name":"%s","config":{"durable_name":"%s","ack_policy":"explicit"}}`, *topic, *queue)
		c.request("$JS.API.CONSUMER.CREATE."+name, nil, settings)
		check(c.exchange(1, checkAcknowledgement))
	})

	for pull := "$JS.API.CONSUMER.MSG.NEXT." + name; wantsMore(); {
		c.request(pull, nil, []byte("1"))
		check(c.exchange(1, handle))
		c.request("", c.reply, nil)
		check(c.exchange(1, checkAcknowledgement))
	}
}

// The topic has -records jobs, which `publish` has written. Each must arrive once.
func jobsLoad() any {
	work := map[string]worker{"grpc": grpcWorker, "nats": natsWorker}[*protocol]
	var claimed, total atomic.Int64
	seen := make([]atomic.Bool, *records)
	elapsed := concurrently(*callers, func(server connection) {
		work(server, func() bool { return claimed.Add(1) <= int64(*records) }, func(value []byte) {
			if seen[verifiedNumber(value)].Swap(true) {
				log.Fatalf("a job has arrived twice: %s", value)
			}
			total.Add(1)
		})
	})
	return map[string]float64{"seconds": elapsed, "records": float64(total.Load())}
}
